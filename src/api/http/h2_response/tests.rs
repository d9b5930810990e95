//! Responses over an in-memory HTTP/2 connection.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::stream::poll_fn;
use h2::RecvStream;
use h2::client::ResponseFuture;
use http::{HeaderMap, Request};
use http_body_util::StreamBody;
use tokio::io::duplex;

use super::*;
use crate::runtime::channel::{mpsc, oneshot};
use crate::runtime::{Runtime, timeout};
use crate::tests::TestRuntime;
use crate::tests::block_on;

/// Enough time for all tasks to become idle.
const SETTLE: Duration = Duration::from_millis(20);
const WINDOW_BYTES: u32 = 1 << 16;

pin_project! {
    struct CountPolls<F> { #[pin] future: F, polls: Arc<AtomicUsize> }
}

impl<F: Future> Future for CountPolls<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        self.polls.fetch_add(1, Ordering::Relaxed);
        self.project().future.poll(cx)
    }
}

/// A request to a server that runs `handler`.
struct Call {
    response: ResponseFuture,
    /// The request's body, which is still open.
    request: SendStream<Bytes>,
    /// Number of polls of the response task.
    polls: Arc<AtomicUsize>,
}

/// Sends a request. `window` is the number of bytes that the server may send ahead.
async fn call<F, B>(handler: impl FnOnce(RecvStream) -> F + Send + 'static, window: u32) -> Call
where
    F: Future<Output = Response<B>> + Send + 'static,
    B: Body<Data = Bytes> + Send + Unpin + 'static,
{
    let (near, far) = duplex(1 << 16);
    let polls = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&polls);
    TestRuntime::spawn_detached("server", async move {
        let mut connection = h2::server::handshake(near).await.expect("a client");
        let (request, respond) = connection.accept().await.expect("a request").expect("no error");
        let future = ResponseTask::new(handler(request.into_body()), respond, true);
        TestRuntime::spawn_detached("response", CountPolls { future, polls: counter });
        while connection.accept().await.is_some() {}
    });
    let builder = h2::client::Builder::new().initial_window_size(window).clone();
    let (mut requests, connection) = builder.handshake::<_, Bytes>(far).await.expect("a server");
    TestRuntime::spawn_detached("client", async move { connection.await.expect("no error") });
    let (response, request) = requests.send_request(Request::new(()), false).expect("sent");
    Call { response, request, polls }
}

/// A response body fed by a channel.
struct TestBody<B> {
    messages: mpsc::Sender<Bytes>,
    /// Number of polls that returned a frame.
    frames: Arc<AtomicUsize>,
    response: Response<B>,
}

/// A response that sends the messages of a channel, and trailers when the channel is closed.
fn channel_response() -> TestBody<impl Body<Data = Bytes> + Send + Unpin> {
    let (messages, mut receiver) = mpsc::channel(100);
    let frames = Arc::new(AtomicUsize::new(0));
    let (counter, mut is_ended) = (Arc::clone(&frames), false);
    let stream = poll_fn(move |cx| {
        if is_ended {
            return Poll::Ready(None);
        }
        let message = ready!(receiver.poll_recv(cx));
        counter.fetch_add(1, Ordering::Relaxed);
        is_ended = message.is_none();
        let frame = message.map_or_else(|| Frame::trailers(HeaderMap::new()), Frame::data);
        Poll::Ready(Some(Ok::<_, Infallible>(frame)))
    });
    TestBody { messages, frames, response: Response::new(StreamBody::new(stream)) }
}

async fn next_data(body: &mut RecvStream) -> Option<Bytes> {
    let data = body.data().await?.expect("data");
    body.flow_control().release_capacity(data.len()).expect("released");
    Some(data)
}

#[test]
fn a_message_costs_one_poll() {
    block_on(async {
        let TestBody { messages, response, .. } = channel_response();
        let call = call(|_| async { response }, WINDOW_BYTES).await;
        let mut body = call.response.await.expect("a response").into_body();
        for _ in 0..5 {
            TestRuntime::sleep(SETTLE).await;
            let polls = call.polls.load(Ordering::Relaxed);
            messages.send(Bytes::from_static(b"data")).await.expect("an open body");
            assert_eq!(next_data(&mut body).await.as_deref(), Some(&b"data"[..]));
            TestRuntime::sleep(SETTLE).await;
            assert_eq!(call.polls.load(Ordering::Relaxed), polls + 1);
        }
    });
}

#[test]
fn flow_control_blocks_the_body() {
    block_on(async {
        let TestBody { messages, frames, response } = channel_response();
        let call = call(|_| async { response }, 10).await;
        let mut body = call.response.await.expect("a response").into_body();
        let all: Vec<Bytes> = (0..50u8).map(|n| Bytes::from(vec![n; 4])).collect();
        for message in &all {
            messages.send(message.clone()).await.expect("an open body");
        }
        drop(messages);
        TestRuntime::sleep(SETTLE).await;
        // The window takes two and a half messages. The fourth waits for capacity.
        assert_eq!(frames.load(Ordering::Relaxed), 4);
        let mut received = Vec::new();
        while let Some(data) = next_data(&mut body).await {
            received.extend_from_slice(&data);
        }
        assert_eq!(received, all.concat());
        assert!(body.trailers().await.expect("no error").is_some());
    });
}

#[test]
fn canceling_drops_the_handler() {
    block_on(async {
        let (held, dropped) = oneshot::channel::<()>();
        let handler = |_| async move {
            let _held = held;
            std::future::pending::<Response<String>>().await
        };
        let call = call(handler, 10).await;
        TestRuntime::sleep(SETTLE).await;
        drop((call.response, call.request));
        assert!(dropped.await.is_err());
    });
}

#[test]
fn canceling_drops_the_body() {
    block_on(async {
        // The body is empty, or waits for capacity.
        for count in [0, 5] {
            let TestBody { messages, response, .. } = channel_response();
            let call = call(|_| async { response }, 10).await;
            let body = call.response.await.expect("a response").into_body();
            for _ in 0..count {
                messages.send(Bytes::from_static(b"data")).await.expect("an open body");
            }
            TestRuntime::sleep(SETTLE).await;
            assert!(!messages.is_closed());
            drop((body, call.request));
            messages.closed().await;
        }
    });
}

/// Returns the request's data. Idle between two messages.
struct Echo {
    requests: RecvStream,
    idle_hint: IdleHint,
    /// Number of polls of this body.
    polls: Arc<AtomicUsize>,
    _held: oneshot::Sender<()>,
}

impl Body for Echo {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let this = self.get_mut();
        this.polls.fetch_add(1, Ordering::Relaxed);
        this.idle_hint.set(false);
        let mut received = Vec::new();
        while let Poll::Ready(data) = this.requests.poll_data(cx) {
            let Some(Ok(data)) = data else { return Poll::Ready(None) };
            received.extend_from_slice(&data);
        }
        this.idle_hint.set(true);
        match received.is_empty() {
            true => Poll::Pending,
            false => Poll::Ready(Some(Ok(Frame::data(received.into())))),
        }
    }
}

/// Starts an [`Echo`] with a window of 4 bytes. Also returns the number of polls of its body and a receiver
/// that completes when the body is dropped.
async fn call_echo() -> (Call, Arc<AtomicUsize>, oneshot::Receiver<()>) {
    let (held, dropped) = oneshot::channel::<()>();
    let polls = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&polls);
    let handler = |requests| async move {
        let idle_hint = IdleHint::default();
        let echo = Echo { requests, idle_hint: idle_hint.clone(), polls: counter, _held: held };
        let mut response = Response::new(echo);
        response.extensions_mut().insert(idle_hint);
        response
    };
    (call(handler, 4).await, polls, dropped)
}

#[test]
fn an_idle_body_is_polled_once_for_a_message() {
    block_on(async {
        let (mut call, polls, _dropped) = call_echo().await;
        let mut body = call.response.await.expect("a response").into_body();
        for message in ["some", "more"] {
            TestRuntime::sleep(SETTLE).await;
            let before = polls.load(Ordering::Relaxed);
            call.request.send_data(message.into(), false).expect("sent");
            assert_eq!(next_data(&mut body).await.as_deref(), Some(message.as_bytes()));
            TestRuntime::sleep(SETTLE).await;
            assert_eq!(polls.load(Ordering::Relaxed), before + 1);
        }
    });
}

/// The task is then woken for a message while it waits for capacity.
#[test]
fn an_idle_body_receives_messages_while_data_waits_for_capacity() {
    block_on(async {
        let (mut call, _, dropped) = call_echo().await;
        let mut body = call.response.await.expect("a response").into_body();
        for message in ["this", "that", "then"] {
            call.request.send_data(message.into(), false).expect("sent");
            TestRuntime::sleep(SETTLE).await;
        }
        for message in ["this", "that", "then"] {
            let data = timeout::<TestRuntime, _>(Duration::from_secs(9), next_data(&mut body)).await;
            assert_eq!(data.expect("in time").as_deref(), Some(message.as_bytes()));
        }
        drop((body, call.request));
        assert!(timeout::<TestRuntime, _>(Duration::from_secs(9), dropped).await.is_some());
    });
}
