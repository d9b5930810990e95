//! The start of a connection: protocol detection, garbage and timeouts.

use super::*;

#[test]
fn the_preface_has_a_timeout() {
    block_on(async {
        let options = ServerOptions { preface_timeout_ms: 300, ..ServerOptions::default() };
        let member = Member::with("preface", 1, |_| {}, options).await;
        let mut complete = connect(&member).await;
        // The first frame's header must arrive in time, too. One of its nine bytes is missing.
        let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0";
        let partial = [0, 2, 24, 32].map(|length| &preface[..length]);
        for start in partial.into_iter().chain([b"GET /health HTTP/1.1\r\n".as_slice()]) {
            let mut stream = TestNet.dial(&member.address).await.expect("a connection");
            stream.write_all(start).await.expect("sent");
            let begin = TestRuntime::now();
            let mut rest = Vec::new();
            let closed = timeout::<TestRuntime, _>(Duration::from_secs(20), stream.read_to_end(&mut rest));
            let _ = closed.await.expect("the connection ends");
            let after = TestRuntime::now() - begin;
            assert!(after >= Duration::from_millis(250), "{start:?}: {after:?}");
        }
        complete.write_all(&ping()).await.expect("sent");
        while read_frame(&mut complete).await.expect("the connection stays open").kind != PING {}
        member.stop().await;
    });
}

#[test]
fn garbage_ends_only_its_own_connection() {
    block_on(async {
        let member = Member::start("garbage", 1).await;
        for garbage in [b"\x00\xff\x16\x03\x01garbage\r\n\r\n".as_slice(), b"PRI * HTTP/2.0\r\n\r\nXX", b""] {
            let mut stream = TestNet.dial(&member.address).await.expect("a connection");
            stream.write_all(garbage).await.expect("sent");
            stream.shutdown().await.expect("a shutdown");
            // Returns when the server closes the connection, with or without a response.
            let _ = stream.read_to_end(&mut Vec::new()).await;
        }
        member.kv().await.put(put("a", "1")).await.expect("a put");
        member.stop().await;
    });
}

#[test]
fn silent_connections_do_not_delay_a_stop() {
    block_on(async {
        let member = Member::start("silent", 1).await;
        let _silent = TestNet.dial(&member.address).await.expect("a connection");
        member.kv().await.put(put("a", "1")).await.expect("a put");
        let begin = TestRuntime::now();
        member.stop().await;
        assert!(TestRuntime::now() - begin < Duration::from_secs(4));
    });
}
