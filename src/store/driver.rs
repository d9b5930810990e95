//! Connects the [`Schedule`] to tasks and time.
//!
//! Whoever has an event passes it to the schedule on the spot, on any thread. The driver's task wakes only to start jobs
//! and to keep the timer, so that all jobs run on the member's thread and end with that task.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::Store;
use super::removal::RemovalPace;
use super::schedule::{Action, Caller, Event, Job, Schedule, Urgency};
use crate::runtime::channel::oneshot;
use crate::runtime::{Either, Instant, Runtime, Task, lock, select};
use crate::types::Error;

/// The schedule, and the things that it knows only by name.
pub(super) struct Control {
    schedule: Schedule,
    /// Empty between steps. It is kept so that a step allocates nothing.
    actions: Vec<Action>,
    /// What the driver has yet to start, and the time at which it wakes anyway.
    jobs: Vec<Job>,
    timer: Option<Instant>,
    callers: BTreeMap<Caller, oneshot::Sender<Result<(), Error>>>,
    last_caller: u64,
}

impl Control {
    pub fn new(schedule: Schedule) -> Control {
        let (actions, jobs, callers) = Default::default();
        Control { schedule, actions, jobs, timer: None, callers, last_caller: 0 }
    }
}

impl<R: Runtime> Store<R> {
    /// Starts the task that runs all jobs. Dropping it stops the store.
    pub fn spawn_driver(self: &Arc<Self>, removal: RemovalPace) -> Task<()> {
        R::spawn("store", Driver { store: self.clone(), removal, tasks: BTreeMap::new() }.run())
    }

    /// Lets the other jobs run besides saves, which the replay of a long log needs.
    pub fn end_replay(&self) {
        self.placeholders.iter().for_each(|folder| folder.begin());
        self.step(Event::Started);
    }

    /// Fails all who wait for the store, now or later.
    pub fn stop(&self) {
        // No timer follows a stop, and a simulated machine that has lost its power has no clock.
        self.step_at(Instant::default(), Event::Stop);
        self.applied.close();
    }

    /// Asks for a save without waiting for it.
    pub fn want_save(&self, urgency: Urgency) {
        self.step(Event::SaveWanted(urgency));
    }

    /// Saves all that is applied. Errors: NoSpace, Stopped.
    pub async fn save(&self) -> Result<(), Error> {
        self.call(Event::Save).await
    }

    /// Rewrites all tables with garbage. It is safe to cancel. Errors: NoSpace, Stopped.
    pub async fn defragment(&self) -> Result<(), Error> {
        self.call(Event::Defragment).await
    }

    async fn call(&self, event: fn(Caller) -> Event) -> Result<(), Error> {
        let (sender, answer) = oneshot::channel();
        let caller = {
            let mut control = lock(&self.control);
            control.last_caller += 1;
            let caller = Caller(control.last_caller);
            control.callers.insert(caller, sender);
            caller
        };
        self.step(event(caller));
        answer.await.unwrap_or(Err(Error::Stopped))
    }

    pub(super) fn ask<T>(&self, question: impl FnOnce(&Schedule) -> T) -> T {
        question(&lock(&self.control).schedule)
    }

    pub(super) fn step(&self, event: Event) {
        self.step_at(R::now(), event);
    }

    pub(super) fn step_at(&self, now: Instant, event: Event) {
        let Control { schedule, actions, jobs, timer, callers, .. } = &mut *lock(&self.control);
        schedule.step(now, event, actions);
        for action in actions.drain(..) {
            match action {
                Action::Start(job) => jobs.push(job),
                Action::ResumeApply => self.apply_resumes.notify_one(),
                Action::Durable(position) => {
                    self.durable.send_if_modified(|durable| durable.replace(position) != Some(position));
                }
                Action::Answer(caller, outcome) => _ = callers.remove(&caller).map(|it| it.send(outcome)),
            }
        }
        self.activity.is_save_urgent.store(schedule.saves().is_urgent, Ordering::Relaxed);
        if !jobs.is_empty() || schedule.next_timer().is_some_and(|next| timer.is_none_or(|set| next < set)) {
            self.driver_wakes.notify_one();
        }
    }

    async fn run_job(self: Arc<Self>, job: Job, removal: RemovalPace) {
        let ended = match job {
            Job::Save => self.save_state().await,
            Job::ListTables => Event::TablesListed { below: self.tables.lock().await.next_number() },
            Job::Rewrite { all_below, skipped } => {
                Event::RewriteEnded(self.rewrite(all_below, &skipped).await)
            }
            Job::Sweep => self.sweep().await,
            Job::Remove => self.remove_all_compacted(removal).await,
            Job::Scrub => self.scrub().await,
            Job::Tidy => {
                self.remove_placeholders().await;
                Event::Tidied
            }
        };
        let gone = lock(&self.control).callers.extract_if(.., |_, it| it.is_closed()).collect::<Vec<_>>();
        gone.into_iter().for_each(|(caller, _)| self.step(Event::Cancelled(caller)));
        self.step(ended);
        self.step(Event::PlaceholdersCounted(self.placeholder_count()));
    }
}

struct Driver<R: Runtime> {
    store: Arc<Store<R>>,
    removal: RemovalPace,
    /// The last task of each name. The schedule starts none before the previous one has ended.
    tasks: BTreeMap<&'static str, Task<()>>,
}

impl<R: Runtime> Driver<R> {
    async fn run(mut self) {
        let store = self.store.clone();
        let copies = async move { store.tables.lock().await.update_copies(false).await };
        self.tasks.insert("copies", R::spawn("copies", copies));
        loop {
            let (jobs, timer) = {
                let mut control = lock(&self.store.control);
                control.timer = control.schedule.next_timer();
                (std::mem::take(&mut control.jobs), control.timer)
            };
            jobs.into_iter().for_each(|job| self.start(job));
            if let Either::First(event) =
                select(self.next_event(timer), self.store.driver_wakes.notified()).await
            {
                self.store.step(event);
            }
        }
    }

    fn start(&mut self, job: Job) {
        let name = match job {
            Job::Save => "checkpoints",
            Job::ListTables | Job::Rewrite { .. } | Job::Sweep => "rewrites",
            Job::Remove => "removal",
            Job::Scrub => "scrub",
            Job::Tidy => "placeholders",
        };
        self.tasks.insert(name, R::spawn(name, self.store.clone().run_job(job, self.removal)));
    }

    /// The checkpoint's files and their readers are below the store, so they signal instead of calling it.
    async fn next_event(&self, timer: Option<Instant>) -> Event {
        let activity = &self.store.activity;
        let timer = async {
            match timer {
                Some(at) => R::sleep_until(at).await,
                None => pending().await,
            }
        };
        match select(select(activity.rewrite_due.notified(), activity.scrub_due.notified()), timer).await {
            Either::First(Either::First(())) => Event::TablesChanged,
            Either::First(Either::Second(())) => Event::DamageSuspected,
            Either::Second(()) => Event::Timer,
        }
    }
}

impl<R: Runtime> Drop for Driver<R> {
    fn drop(&mut self) {
        self.store.stop();
    }
}
