//! The write window, whose proposals arrive, are delivered and give up in any order.
//!
//! The bytes in flight stay within the limit, nobody waits beside an empty window, and a stream of smaller proposals
//! passes a waiting one only for so long. Then the proposals go over a steady link. All must come through, and the
//! window must find that link's rate, whatever it has measured before.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use etched::raft::window::{Event, Id, Window};
use etched::runtime::Instant;

use super::Input;

/// Steps of one input, at most.
const MAX_STEPS: usize = 400;
/// The sizes of the window, as docs/reference/limits.md has them.
const MIN_BYTES: u64 = 64 * 1024;
const MAX_BYTES: u64 = 16 << 20;
const QUEUE_TIME: Duration = Duration::from_millis(300);
const NEVER: Instant = Instant(u64::MAX);

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

struct Waiting {
    bytes: u64,
    deadline: Instant,
    /// The admitted bytes from which on it would be through if all shared the bandwidth.
    share: u64,
    /// The first proposal that has arrived after that.
    first_too_late: Option<Id>,
}

#[derive(Default)]
struct Model {
    window: Window,
    now: Instant,
    last_id: Id,
    waiting: BTreeMap<Id, Waiting>,
    /// In the order of admission, with their bytes and its time.
    in_flight: VecDeque<(Id, u64, Instant)>,
    admitted_bytes: u64,
}

/// One input: step after step, and then the steady link.
pub fn run(data: &[u8]) {
    let (mut input, mut model) = (Input::new(data), Model::default());
    let rate = input.pick(&[250_000, 2_000_000, 20_000_000]);
    let delay = ms(input.pick(&[0, 2, 100, 400]));
    for _ in 0..MAX_STEPS {
        if input.is_empty() {
            break;
        }
        model.take_step(&mut input);
    }
    model.use_steady_link(rate, delay);
}

impl Model {
    fn take_step(&mut self, input: &mut Input<'_>) {
        match input.below(16) {
            0..7 => {
                let bytes = input.pick(&[4097, 30_000, 100_000, 1_500_000, 1_500_000, 20_000_000]);
                let deadline = if input.coin() { NEVER } else { self.now + ms(input.pick(&[0, 500, 7000])) };
                self.arrive(bytes, deadline);
            }
            kind @ 7..12 => match self.in_flight.remove(input.below(self.in_flight.len())) {
                Some((id, ..)) if kind == 7 => self.step(Event::Withdrawn(id)),
                Some((id, _, sent)) => self.step(Event::Delivered { id, sent }),
                None => {}
            },
            12 => {
                if let Some(id) = self.waiting.keys().nth(input.below(self.waiting.len())).copied() {
                    self.waiting.remove(&id);
                    self.step(Event::Withdrawn(id));
                }
            }
            13 => self.step(Event::FixedDelay(ms(input.pick(&[0, 2, 400, 4000])))),
            _ => self.now += ms(input.pick(&[0, 1, 50, 400, 2000, 31_000])),
        }
    }

    fn arrive(&mut self, bytes: u64, deadline: Instant) {
        self.last_id += 1;
        let id = self.last_id;
        for overdue in self.waiting.values_mut().filter(|it| it.share <= self.admitted_bytes) {
            overdue.first_too_late.get_or_insert(id);
        }
        let share = self.admitted_bytes + bytes * (self.waiting.len() as u64 + 1);
        self.waiting.insert(id, Waiting { bytes, deadline, share, first_too_late: None });
        self.step(Event::Arrived { id, bytes, deadline });
    }

    fn bytes_in_flight(&self) -> u64 {
        self.in_flight.iter().map(|(_, bytes, _)| bytes).sum()
    }

    fn step(&mut self, event: Event) {
        let mut admitted = Vec::new();
        self.window.step(self.now, event, &mut admitted);
        for id in admitted {
            let Waiting { bytes, .. } =
                self.waiting.remove(&id).expect("only a waiting proposal is admitted");
            assert!(self.bytes_in_flight() < MAX_BYTES, "a proposal enters a full window");
            let is_starved =
                |it: &Waiting| it.deadline == NEVER && it.first_too_late.is_some_and(|late| late <= id);
            assert!(!self.waiting.values().any(is_starved), "a proposal with time left is passed again");
            self.in_flight.push_back((id, bytes, self.now));
            self.admitted_bytes += bytes;
        }
        assert_eq!(self.window.waiting(), self.waiting.len());
        assert!(
            self.waiting.is_empty() || self.bytes_in_flight() >= MIN_BYTES,
            "a proposal waits beside space"
        );
    }

    /// Delivers the oldest proposal over a link that was last busy at `busy_until`. Returns its latency.
    fn deliver(&mut self, rate: u64, delay: Duration, busy_until: &mut Instant) -> Option<Duration> {
        let (id, bytes, sent) = self.in_flight.pop_front()?;
        *busy_until = sent.max(*busy_until) + Duration::from_micros(bytes * 1_000_000 / rate);
        self.now = self.now.max(*busy_until + delay);
        self.step(Event::Delivered { id, sent });
        Some(self.now - sent)
    }

    /// Writers offer more than the link carries, in proposals of which each takes it for 50 ms.
    fn use_steady_link(&mut self, rate: u64, delay: Duration) {
        self.step(Event::FixedDelay(delay));
        let (mut busy_until, each) = (self.now, ms(50));
        while self.deliver(rate, delay, &mut busy_until).is_some() {}
        assert!(self.waiting.is_empty(), "proposals are left waiting");
        (0..60).for_each(|_| self.arrive(rate / 20, NEVER));
        let mut write = |model: &mut Model| {
            let latency = model.deliver(rate, delay, &mut busy_until).expect("the window is in use");
            model.arrive(rate / 20, NEVER);
            latency
        };
        (0..200).for_each(|_| _ = write(self));
        let began = self.now;
        let longest = (0..40).map(|_| write(self)).max().expect("a latency");
        assert!(longest <= delay * 3 / 2 + QUEUE_TIME + 2 * each, "the log's queue takes {longest:?}");
        assert!(self.now - began <= 42 * each, "40 proposals of {each:?} take {:?}", self.now - began);
    }
}

/// Each link without a history, and streams of arbitrary steps.
pub fn seeds() -> Vec<Vec<u8>> {
    let stream = |seed: u8| (0..=255).flat_map(move |at| crc32c::crc32c(&[seed, at]).to_le_bytes()).collect();
    (0..12).map(|link| vec![link / 4, link]).chain((0..8).map(stream)).collect()
}
