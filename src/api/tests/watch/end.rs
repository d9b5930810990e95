//! The ends of watchers and of streams.

use super::*;

/// etcd:W28.
#[test]
fn a_half_closed_stream_goes_on() {
    block_on(async {
        let member = Member::start("half-closed", 1).await;
        let mut client = member.kv().await;
        let first = client.put(put("a", "1")).await.expect("a put").into_inner();
        let first = first.header.expect("a header").revision;
        let stream = Stream::open(&member).await;
        let create = pb::WatchCreateRequest { start_revision: first, ..on("a", "") };
        stream.send(RequestUnion::CreateRequest(create)).await;
        let Stream { requests, mut responses } = stream;
        drop(requests);
        let mut next = async || responses.message().await.expect("no error").expect("no end");
        assert!(next().await.created);
        for revision in first..first + 5 {
            let response = next().await;
            assert_eq!(response.events[0].kv.as_ref().expect("a record").mod_revision, revision);
            TestRuntime::sleep(Duration::from_millis(30)).await;
            client.put(put("a", "2")).await.expect("a put");
        }
        member.stop().await;
        // Pending events come before the end.
        let end = loop {
            match responses.message().await {
                Ok(Some(response)) => assert!(!response.canceled),
                end => break refusal(end),
            }
        };
        assert_eq!(end, refused_with(Code::Unavailable, "etcdserver: server stopped"));
    });
}

/// etcd:W23.
#[test]
fn streams_end_when_the_member_stops() {
    block_on(async {
        let member = Member::start("w23", 1).await;
        let mut stream = Stream::open(&member).await;
        assert!(stream.create(on("a", "")).await.created);
        let begin = TestRuntime::now();
        let (end, ()) = futures_util::join!(stream.end(), member.stop());
        // etcd's Go client resumes its watches after this code and gives them up after most others.
        assert_eq!(end, refused_with(Code::Unavailable, "etcdserver: server stopped"));
        assert!(TestRuntime::now() - begin < Duration::from_secs(4));
    });
}

/// etcd:M1, etcd:M7.
#[test]
fn streams_end_with_a_status() {
    block_on(async {
        let member = Member::start("m1", 1).await;
        let mut stream = Stream::with_metadata(&member, &[("grpc-timeout", "100m")]).await.expect("a stream");
        assert_eq!(stream.end().await, refused_with(Code::DeadlineExceeded, "context deadline exceeded"));
        let mut stream = Stream::open(&member).await;
        let huge = on(&"k".repeat(2_200_000), "");
        stream.send(RequestUnion::CreateRequest(huge)).await;
        let (code, text) = stream.end().await;
        assert_eq!(code, Code::ResourceExhausted);
        assert!(text.starts_with("grpc: received message larger than max (22000"), "{text}");
        let mut stream = Stream::with_metadata(&member, &[("hasleader", "true")]).await.expect("a stream");
        assert!(stream.create(on("a", "")).await.created);
        member.stop().await;

        let alone = Member::start("m1-alone", 3).await;
        let refused = Stream::with_metadata(&alone, &[("hasleader", "true")]).await.map(|_| ());
        assert_eq!(refusal(refused), refused_with(Code::Unavailable, "etcdserver: no leader"));
        assert!(Stream::open(&alone).await.create(on("a", "")).await.created);
        alone.stop().await;
    });
}

/// Streams that require a leader end some time after it is lost. Other streams stay (etcd:M1, etcd:W23).
#[test]
fn streams_end_without_a_leader() {
    block_on(async {
        let mut members = Member::cluster("m1-cluster").await;
        let last = members.pop().expect("three members");
        last.kv().await.put(put("a", "1")).await.expect("a put");
        let mut requires = Stream::with_metadata(&last, &[("hasleader", "true")]).await.expect("a stream");
        assert!(requires.create(on("a", "")).await.created);
        let mut plain = Stream::open(&last).await;
        assert!(plain.create(on("a", "")).await.created);
        for member in members {
            member.stop().await;
        }
        assert_eq!(requires.end().await, refused_with(Code::Unavailable, "etcdserver: no leader"));
        plain.is_silent().await;
        last.stop().await;
    });
}

/// The server stops reading requests of a client that does not read responses. Once the client reads, it gets
/// all of them.
#[test]
fn a_client_that_does_not_read_is_held_back() {
    use std::cell::Cell;
    const REQUESTS: usize = 60_000;
    block_on(async {
        let member = Member::start("flood", 1).await;
        let mut stream = Stream::open(&member).await;
        let requests = stream.requests.clone();
        let sent = &Cell::new(0);
        let flood = async move {
            let refused = on(&"b".repeat(1000), "a");
            for n in 0..REQUESTS {
                let request = RequestUnion::CreateRequest(refused.clone());
                requests.send(pb::WatchRequest { request_union: Some(request) }).await.expect("open");
                sent.set(n);
            }
        };
        let read = async {
            let mut before = usize::MAX;
            while sent.get() != before {
                before = sent.get();
                TestRuntime::sleep(Duration::from_millis(200)).await;
            }
            assert!(before < REQUESTS - 1, "the server read all requests");
            for _ in 0..REQUESTS {
                assert_eq!(stream.next().await.watch_id, -1);
            }
        };
        futures_util::join!(flood, read);
        member.stop().await;
    });
}
