//! Pings from the server to idle clients.

use super::*;

#[test]
fn active_clients_are_not_pinged() {
    block_on(async {
        let options = ServerOptions {
            keep_alive_min_time_ms: 1,
            keep_alive_interval_ms: 500,
            keep_alive_timeout_ms: 500,
            ..ServerOptions::default()
        };
        let member = Member::with("active", 1, |_| {}, options).await;
        let mut stream = connect(&member).await;
        stream.write_all(&open_stream(1, "/etcdserverpb.KV/Put")).await.expect("sent");
        // The client sends frames for three intervals.
        for _ in 0..30 {
            TestRuntime::sleep(Duration::from_millis(50)).await;
            stream.write_all(&ping()).await.expect("sent");
            while let Some(frame) = read_frame(&mut stream).await {
                assert!(!frame.is_ping());
                if frame.kind == PING {
                    break;
                }
            }
        }
        // The first ping comes one interval after the last frame.
        let idle_since = TestRuntime::now();
        while read_frame(&mut stream).await.expect("a ping").kind != PING {}
        let after = TestRuntime::now() - idle_since;
        assert!(after >= Duration::from_millis(450), "{after:?}");
        member.stop().await;
    });
}

#[test]
fn a_pause_of_the_member_does_not_use_up_the_timeout() {
    block_on(async {
        let options = ServerOptions {
            keep_alive_interval_ms: 4000,
            keep_alive_timeout_ms: 2000,
            ..ServerOptions::default()
        };
        let member = Member::with("paused", 1, |_| {}, options).await;
        let mut stream = connect(&member).await;
        while !read_frame(&mut stream).await.expect("a ping").is_ping() {}
        tokio::time::advance(Duration::from_secs(10)).await;
        let resumed = TestRuntime::now();
        while read_frame(&mut stream).await.is_some() {}
        let left = TestRuntime::now() - resumed;
        assert!((1490..=2000).contains(&left.as_millis()), "the client had {left:?} to respond");
        member.stop().await;
    });
}
