//! Alarms, and the writes that they refuse (etcd:MA2–MA5).

use im::OrdMap;

use super::State;
use super::digest;
use crate::types::limits::{MAX_ALARMS, SAFEGUARDS_LEVEL};
use crate::types::{Alarm, AlarmCause, AlarmChange, AlarmKind, Command, Error, Response};

/// The active alarms. A clone copies a pointer.
#[derive(Clone, Debug, Default)]
pub struct Alarms(OrdMap<(AlarmKind, u64), Alarm>);

impl Alarms {
    /// Restores the alarms. Errors: the member of a repeated one.
    pub(super) fn restore(alarms: Vec<Alarm>) -> Result<Self, u64> {
        let mut restored = Alarms::default();
        for alarm in alarms {
            if restored.0.insert((alarm.kind, alarm.member), alarm).is_some() {
                return Err(alarm.member);
            }
        }
        Ok(restored)
    }

    /// All alarms, by kind and member.
    pub fn iter(&self) -> impl Iterator<Item = &Alarm> {
        self.0.values()
    }

    /// The alarm of this kind for `member`.
    pub fn get(&self, kind: AlarmKind, member: u64) -> Option<&Alarm> {
        self.0.get(&(kind, member))
    }

    /// Whether any member has an alarm of this kind.
    pub fn has(&self, kind: AlarmKind) -> bool {
        self.iter().any(|alarm| alarm.kind == kind)
    }
}

impl State {
    /// Whether writes that need space are refused. Full disks alone count only if the other members are no quorum.
    pub fn is_out_of_space(&self) -> bool {
        if self.alarms.0.is_empty() {
            return false;
        }
        let cause = |member| self.alarms.get(AlarmKind::NO_SPACE, member).map(|alarm| alarm.cause);
        let mut of_kind = self.alarms.iter().filter(|alarm| alarm.kind == AlarmKind::NO_SPACE);
        if of_kind.any(|alarm| alarm.cause != AlarmCause::Disk) {
            return true;
        }
        let voters: Vec<u64> = self.members.iter().filter(|it| !it.is_learner).map(|it| it.id).collect();
        let full_disks = voters.iter().filter(|id| cause(**id) == Some(AlarmCause::Disk)).count();
        full_disks > 0 && 2 * (voters.len() - full_disks) <= voters.len()
    }

    /// Whether an alarm refuses the command. Errors: Corrupt, NoSpace.
    pub(super) fn refuse_by_alarm(&self, command: &Command) -> Result<(), Error> {
        if self.alarms.0.is_empty() {
            return Ok(());
        }
        let is_write = matches!(
            command,
            Command::Put(_)
                | Command::DeleteRange(_)
                | Command::Txn(_)
                | Command::Compaction(_)
                | Command::LeaseGrant { .. }
                | Command::LeaseRevoke { .. }
        );
        if is_write && self.alarms.has(AlarmKind::CORRUPT) {
            return Err(Error::Corrupt);
        }
        if command.space_bytes() > 0 && self.is_out_of_space() {
            return Err(Error::NoSpace);
        }
        Ok(())
    }

    /// Changes the alarms. The response has the alarm that the change concerns, if there is one.
    pub(super) fn change_alarms(&mut self, change: AlarmChange) -> Result<Response, Error> {
        let concerned = match change {
            AlarmChange::Raise(alarm) if alarm.kind == AlarmKind::NONE => None,
            AlarmChange::Raise(alarm) => Some(self.raise_alarm(alarm)?),
            AlarmChange::Disarm { kind, member } => self.end_alarm(kind, member),
            AlarmChange::Clear { kind, member } => {
                let is_operators =
                    self.alarms.get(kind, member).is_some_and(|it| it.cause == AlarmCause::Operator);
                if is_operators { None } else { self.end_alarm(kind, member) }
            }
        };
        Ok(Response::Alarms(concerned.into_iter().collect()))
    }

    fn raise_alarm(&mut self, alarm: Alarm) -> Result<Alarm, Error> {
        // Before level 5, any of the four billion kinds has room for one alarm.
        let has_effect = [AlarmKind::NO_SPACE, AlarmKind::CORRUPT].contains(&alarm.kind);
        let has_room = (has_effect || self.level < SAFEGUARDS_LEVEL) && !self.alarms.has(alarm.kind);
        match self.alarms.get(alarm.kind, alarm.member) {
            Some(active) if active.cause == AlarmCause::Operator => return Ok(*active),
            None if self.alarms.0.len() >= MAX_ALARMS && !has_room => {
                return Err(Error::TooManyRequests);
            }
            _ => {}
        }
        self.end_alarm(alarm.kind, alarm.member);
        self.alarms.0.insert((alarm.kind, alarm.member), alarm);
        self.accumulators.add(digest::alarm(&alarm));
        Ok(alarm)
    }

    fn end_alarm(&mut self, kind: AlarmKind, member: u64) -> Option<Alarm> {
        let ended = self.alarms.0.remove(&(kind, member))?;
        self.accumulators.remove(digest::alarm(&ended));
        Some(ended)
    }

    /// Ends the alarms that removed members have raised themselves.
    pub(super) fn end_alarms_of_removed_members(&mut self) {
        let is_orphaned =
            |alarm: &&Alarm| alarm.cause != AlarmCause::Operator && self.members.is_removed(alarm.member);
        let orphaned: Vec<Alarm> = self.alarms.iter().filter(is_orphaned).copied().collect();
        for alarm in orphaned {
            self.end_alarm(alarm.kind, alarm.member);
        }
    }
}
