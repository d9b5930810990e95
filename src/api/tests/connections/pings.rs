//! The limit on client pings (etcd:M9).

use super::*;
use crate::api::Offer;

/// Payload of the GOAWAY for too many pings.
const TOO_MANY_PINGS: &[u8] = b"\x7f\xff\xff\xff\x00\x00\x00\x0btoo_many_pings";

/// Sends a ping and waits for the response. Returns the payload of the GOAWAY if the server closes the
/// connection instead.
async fn send_ping(stream: &mut impl Stream) -> Result<(), Vec<u8>> {
    let mut go_away = Vec::new();
    if stream.write_all(&ping()).await.is_err() {
        return Err(go_away);
    }
    while let Some(frame) = read_frame(stream).await {
        match (frame.kind, frame.flags) {
            (PING, ACK) if go_away.is_empty() => return Ok(()),
            (GOAWAY, _) => go_away = frame.payload,
            _ => {}
        }
    }
    Err(go_away)
}

async fn member_with_min_time(name: &str, min_time_ms: u64) -> Member {
    let options = ServerOptions { keep_alive_min_time_ms: min_time_ms, ..ServerOptions::default() };
    Member::with(name, 1, |_| {}, options).await
}

#[test]
fn too_many_pings_end_the_connection() {
    block_on(async {
        let member = member_with_min_time("pings", 5000).await;
        let mut stream = connect(&member).await;
        for _ in 0..3 {
            assert_eq!(send_ping(&mut stream).await, Ok(()));
        }
        assert_eq!(send_ping(&mut stream).await, Err(TOO_MANY_PINGS.to_vec()));
        // Other connections are not affected.
        member.kv().await.put(put("a", "1")).await.expect("a put");
        member.stop().await;
    });
}

#[test]
fn pings_in_partial_frames_are_counted() {
    block_on(async {
        let member = member_with_min_time("torn-pings", 5000).await;
        let mut stream = connect(&member).await;
        for part in ping().repeat(20).chunks(5) {
            let _ = stream.write_all(part).await;
        }
        assert_eq!(last_frame(&mut stream).await.payload, TOO_MANY_PINGS);
        member.stop().await;
    });
}

#[test]
fn pings_are_limited_only_where_etcd_limits_them() {
    let is_limited = |offer, has_http_ports, is_encrypted| {
        ServerOptions { offer, has_http_ports, ..ServerOptions::default() }
            .min_ping_interval(is_encrypted)
            .is_some()
    };
    assert!(is_limited(Offer::Everything, false, false) && is_limited(Offer::Everything, true, true));
    assert!(!is_limited(Offer::Everything, false, true) && !is_limited(Offer::Http, true, true));
}
