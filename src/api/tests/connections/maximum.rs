//! The maximum number of connections.

use super::*;

#[test]
fn unused_connections_give_way() {
    block_on(async {
        let options = ServerOptions { max_connections: 3, ..ServerOptions::default() };
        let member = Member::with("max-connections", 1, |_| {}, options).await;
        let mut first = member.kv().await;
        first.put(put("a", "1")).await.expect("a put");
        let (mut silent, _idle) =
            (connect(&member).await, TestNet.dial(&member.address).await.expect("a connection"));
        let mut second = member.kv().await;
        second.put(put("a", "2")).await.expect("a put of a new client");
        while read_frame(&mut silent).await.is_some() {}
        let mut third = member.kv().await;
        third.put(put("a", "3")).await.expect("a put of a new client");
        // All three connections are in use now.
        let mut refused = connect(&member).await;
        assert!(read_frame(&mut refused).await.is_none());
        for client in [&mut first, &mut second, &mut third] {
            client.put(put("a", "4")).await.expect("a put");
        }
        drop(third);
        // The space is free once the server notices the end of the connection.
        while read_frame(&mut connect(&member).await).await.is_none() {}
        member.stop().await;
    });
}

#[test]
fn listeners_share_the_maximum_by_demand() {
    block_on(async {
        let options = ServerOptions { max_connections: 3, ..ServerOptions::default() };
        let member = Member::with("shared-maximum", 1, |_| {}, options.clone()).await;
        let listener = TestNet.listen("127.0.0.1:0").await.expect("a port");
        let other = crate::runtime::Listener::local_address(&listener);
        let _server =
            TestRuntime::spawn("server", crate::api::serve(member.node.clone(), listener, options, None));
        let (mut silent, mut clients) = (connect(&member).await, Vec::new());
        read_frame(&mut silent).await.expect("settings");
        for _ in 0..3 {
            let channel = GrpcChannel::connect::<TestRuntime>(&TestNet, &other).await.expect("a connection");
            let mut client = KvClient::new(channel);
            client.put(put("a", "1")).await.expect("a put");
            clients.push(client);
        }
        let closed = async { while read_frame(&mut silent).await.is_some() {} };
        timeout::<TestRuntime, _>(Duration::from_secs(1), closed).await.expect("it has given way");
        assert!(read_frame(&mut connect(&member).await).await.is_none(), "the other listener has all places");
        drop(clients);
        member.stop().await;
    });
}
