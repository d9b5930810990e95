//! The limits of connections: their number, their streams, pings and silence.

use futures_util::future::{try_join, try_join_all};
use http::Version;
use sim_check::Checked;
use sim_workloads::clients::transport::plain::get;
use sim_workloads::clients::transport::{WINDOW_BYTES, framed};
use sim_workloads::cluster::{CLIENT_PORT, METRICS_PORT, PREFACE_TIMEOUT_MS};

use super::budgets::fill;
use super::examiner::*;
use super::frames::*;

const CANCEL: [u8; 4] = [0, 0, 0, 8];
/// The error code ENHANCE_YOUR_CALM and the debug data.
const TOO_MANY_PINGS: &[u8] = b"\0\0\0\x0btoo_many_pings";

/// At the limit, connections without a request give way, the oldest first. Then new ones are closed.
pub async fn numbers(it: &mut Examiner) -> Checked {
    let files = it.shape.bounds.unwrap_or_default().open_files;
    for (port, limit) in [(CLIENT_PORT, files - (files / 4).clamp(150, 1024)), (METRICS_PORT, 32)] {
        let oldest = it.connect_to(port, Version::HTTP_2, WINDOW_BYTES).await?;
        it.wait("a response", oldest.fetch(get("/livez"))).await?;
        let (mut idle, mut used) = (Vec::new(), Vec::new());
        for number in 2..=limit + 3 {
            let mut wire = Wire::open(it, port, b"").await?;
            if [3, 5].contains(&number) {
                idle.push(wire);
                continue;
            }
            let what = format!("connection {number} of {limit} on port {port}");
            it.expect(&format!("{what} is served"), wire.is_served().await, number <= limit + 2)?;
            used.push(wire);
            if number >= limit {
                let closed = [idle[0].closes_within(0).await, idle[1].closes_within(0).await];
                it.expect(
                    &format!("idle ones closed by {what}"),
                    closed,
                    [number > limit, number > limit + 1],
                )?;
            }
        }
        it.wait("a response on the oldest connection", oldest.fetch(get("/livez"))).await?;
        it.expect("a connection in use is served", used.swap_remove(0).is_served().await, true)?;
        pause(SLACK_MS).await;
        it.expect("its successor is served", Wire::open(it, port, b"").await?.is_served().await, true)?;
    }
    Ok(())
}

/// etcd:M10.
pub async fn streams(it: &mut Examiner) -> Checked {
    let limit = it.number("max-concurrent-streams", u32::MAX.into()) as u32;
    let (mut wire, settings) = Wire::open_http2(it).await?;
    let announced = settings.chunks(6).find_map(|setting| setting.strip_prefix(&[0, 3]));
    it.expect("the announced limit of streams", announced, Some(&limit.to_be_bytes()))?;
    for number in 1..=limit.min(50) + 1 {
        wire.call(2 * number - 1, WATCH).await;
        let (kind, _) = it.wait("a response", wire.next(&[HEADERS, RESET])).await?;
        it.expect(&format!("stream {number} of {limit} is refused"), kind == RESET, number > limit)?;
    }
    // Frames of an unknown kind are ignored, however many they are.
    wire.send(&[frame(0x77, 0, 0, &[]).repeat(1500), frame(RESET, 0, 1, &CANCEL)].concat()).await;
    pause(SLACK_MS).await;
    wire.call(1001, WATCH).await;
    let (kind, _) = it.wait("a response", wire.next(&[HEADERS, RESET])).await?;
    it.expect("a stream in place of an ended one is refused", kind == RESET, false)
}

/// etcd:M9: random pings and calls on some connections, each up to its third strike.
pub async fn pings(it: &mut Examiner) -> Checked {
    let min_ms = it.number("grpc-keepalive-min-time", 5000);
    for round in 0..5 {
        let (mut wire, _) = Wire::open_http2(it).await?;
        // From `due_ms` on, the next ping is no strike. A late ping leaves its time to the next ones.
        let (mut strikes, mut is_forgiven, mut open, mut due_ms) = (0, true, None, None::<u64>);
        for stream in (1..).step_by(2) {
            match (it.random.below(if stream < 30 { 7 } else { 1 }), open) {
                (1, Some(ended)) => {
                    wire.send(&frame(RESET, 0, ended, &CANCEL)).await;
                    open = None;
                }
                (choice @ 1..=3, None) => {
                    // The member ends the call of an unknown method itself.
                    open = (choice > 1).then_some(stream);
                    wire.call(stream, if open.is_some() { WATCH } else { "/etcdserverpb.KV/Other" }).await;
                    it.wait("a response", wire.next(&[HEADERS])).await?;
                    is_forgiven = true;
                }
                _ => {}
            }
            let is_early = stream > 30 || it.random.coin();
            let at_ms = due_ms.map_or(0, |due_ms| if is_early { due_ms - 8 } else { due_ms + 8 });
            pause(at_ms.saturating_sub(now_ms())).await;
            strikes = if is_forgiven { 0 } else { strikes + u32::from(is_early || open.is_none()) };
            (is_forgiven, due_ms) = (false, Some(due_ms.unwrap_or(u64::MAX).min(now_ms()) + min_ms));
            // An acknowledgement is no ping.
            wire.send(&[frame(PING, ACK, 0, &[1; 8]), frame(PING, 0, 0, &[0; 8])].concat()).await;
            let (kind, payload) = it.wait("the answer to a ping", wire.next(&[PING, GO_AWAY])).await?;
            it.expect(&format!("GOAWAY after {strikes} strikes"), kind == GO_AWAY, strikes == 3)?;
            if kind == GO_AWAY {
                it.expect("its reason", payload.get(4..), Some(TOO_MANY_PINGS))?;
                break;
            }
        }
        if round == 0 {
            it.expect("the connection closes after GOAWAY", wire.closes_within(1000).await, true)?;
        }
    }
    Ok(())
}

/// The GOAWAY for too many pings does not break the frame that the member is sending.
pub async fn pings_during_response(it: &mut Examiner) -> Checked {
    let (all, (mut wire, _)) = (fill(it).await?, Wire::open_http2(it).await?);
    let window = 1_000_000_u32.to_be_bytes();
    wire.send(&frame(SETTINGS, 0, 0, &[&[0, 4], &window[..]].concat())).await;
    wire.send(&frame(WINDOW_UPDATE, 0, 0, &window)).await;
    wire.call(1, RANGE).await;
    wire.send(&frame(DATA, END_STREAM, 1, &framed(&all))).await;
    // The seed chooses where the socket fills. Near the end of a frame, the member's write buffer takes the rest.
    for _ in 0..it.random.below(6) {
        it.wait("a part of the response", wire.next(&[DATA])).await?;
    }
    // The response fills the socket, because the client stops reading.
    pause(SLACK_MS).await;
    wire.send(&frame(PING, 0, 0, &[0; 8]).repeat(12)).await;
    pause(SLACK_MS).await;
    let (_, payload) = it.wait("GOAWAY", wire.next(&[GO_AWAY])).await?;
    it.expect("its reason", payload.get(4..), Some(TOO_MANY_PINGS))
}

/// Clients that fall silent in each phase of a connection.
pub async fn silent_clients(it: &mut Examiner) -> Checked {
    let (interval_ms, timeout_ms) =
        (it.number("grpc-keepalive-interval", 0), it.number("grpc-keepalive-timeout", 0));
    let beginnings = [
        dropped_after(it, b"", PREFACE_TIMEOUT_MS),
        dropped_after(it, b"PR", PREFACE_TIMEOUT_MS),
        dropped_after(it, b"PRI * ", PREFACE_TIMEOUT_MS),
        dropped_after(it, b"GET /livez HTTP/1.1\r\n", PREFACE_TIMEOUT_MS),
        dropped_after(it, PREFACE, PREFACE_TIMEOUT_MS.min(interval_ms + timeout_ms)),
    ];
    try_join(try_join_all(beginnings), keepalive(it, interval_ms, timeout_ms)).await.map(drop)
}

async fn dropped_after(it: &Examiner, bytes: &[u8], limit_ms: u64) -> Checked {
    let (mut wire, began_ms) = (Wire::open(it, CLIENT_PORT, bytes).await?, now_ms());
    wire.closes_within(limit_ms + 1000).await;
    it.expect_time(
        &format!("the ms of silence after `{}`", bytes.escape_ascii()),
        now_ms() - began_ms,
        limit_ms,
    )
}

async fn keepalive(it: &Examiner, interval_ms: u64, timeout_ms: u64) -> Checked {
    let (mut wire, _) = Wire::open_http2(it).await?;
    for is_answered in [true, false] {
        let began_ms = now_ms();
        let (_, payload) = it.wait("a ping", wire.next(&[PING])).await?;
        it.expect_time("the ms until a ping", now_ms() - began_ms, interval_ms)?;
        if is_answered {
            pause(timeout_ms - 2 * SLACK_MS).await;
            wire.send(&frame(PING, ACK, 0, &payload)).await;
        }
    }
    let began_ms = now_ms();
    wire.closes_within(timeout_ms + 1000).await;
    it.expect_time("the ms of silence after a ping", now_ms() - began_ms, timeout_ms)
}
