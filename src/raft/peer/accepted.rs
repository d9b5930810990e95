//! The accepted connections. A member has one connection for each purpose, so a new connection replaces an
//! earlier one. The end of the earlier one is never reported if its machine lost power.

use std::collections::BTreeMap;
use std::sync::Mutex;

use crate::runtime::channel::{oneshot, watch};
use crate::runtime::lock;
use crate::store::codec::peer::{Hello, Purpose};

/// The accepted connections, by member and purpose.
pub(super) struct AcceptedConnections {
    newest: Mutex<BTreeMap<(u64, Purpose), AcceptedConnection>>,
    /// The member of each connection for [`Purpose::Control`] that is being served.
    control: watch::Sender<Vec<u64>>,
}

impl Default for AcceptedConnections {
    fn default() -> Self {
        AcceptedConnections { newest: Mutex::default(), control: watch::channel(Vec::new()).0 }
    }
}

/// A connection for [`Purpose::Control`] that is being served.
pub(super) struct ControlConnection<'a>(&'a AcceptedConnections, u64);

impl Drop for ControlConnection<'_> {
    fn drop(&mut self) {
        self.0.control.send_if_modified(|members| {
            members.iter().position(|member| *member == self.1).map(|at| members.swap_remove(at)).is_some()
        });
    }
}

struct AcceptedConnection {
    /// The incarnation of the member.
    incarnation: u64,
    /// Dropped to end the connection.
    _replaced: oneshot::Sender<()>,
}

impl AcceptedConnections {
    /// Adds the connection that began with `hello`. The receiver completes when another one replaces it.
    pub fn add(&self, hello: &Hello) -> oneshot::Receiver<()> {
        let (sender, replaced) = oneshot::channel();
        mutant!(PeerConnectionStays => {
            std::mem::forget(sender);
            return replaced;
        });
        let mut connections = lock(&self.newest);
        // A member that has restarted has lost all its connections.
        connections
            .retain(|(member, _), other| *member != hello.from || other.incarnation == hello.incarnation);
        let connection = AcceptedConnection { incarnation: hello.incarnation, _replaced: sender };
        connections.insert((hello.from, hello.purpose), connection);
        replaced
    }

    /// Ends the connections of removed members.
    pub fn end_removed(&self, is_removed: impl Fn(u64) -> bool) {
        lock(&self.newest).retain(|(member, _), _| !is_removed(*member));
    }

    /// Notes a connection of `member` for [`Purpose::Control`], until the result is dropped.
    pub fn serve_control(&self, member: u64) -> ControlConnection<'_> {
        self.control.send_if_modified(|members| {
            members.push(member);
            true
        });
        ControlConnection(self, member)
    }

    /// Whether `member` has such a connection.
    pub fn has_control(&self, member: u64) -> bool {
        self.control.borrow().contains(&member)
    }

    /// Waits until `member` has had such a connection, and has none any more.
    pub async fn control_ended(&self, member: u64) {
        let mut control = self.control.subscribe();
        // Waiting cannot fail: `self` holds the sender.
        let _ = control.wait_for(|members| members.contains(&member)).await;
        let _ = control.wait_for(|members| !members.contains(&member)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_has_one_connection_for_each_purpose() {
        let connections = AcceptedConnections::default();
        let add = |incarnation, purpose| {
            let hello = Hello {
                protocol: (5, 5),
                cluster_id: 1,
                from: 2,
                to: 1,
                incarnation,
                level: (1, 1),
                purpose,
                directory: Default::default(),
                to_directory: 0,
            };
            connections.add(&hello)
        };
        let is_open = |replaced: &mut oneshot::Receiver<()>| {
            replaced.try_recv() == Err(oneshot::error::TryRecvError::Empty)
        };
        let (mut control, mut appends) = (add(1, Purpose::Control), add(1, Purpose::Appends));
        let mut newer = add(1, Purpose::Appends);
        assert!(is_open(&mut control) && !is_open(&mut appends) && is_open(&mut newer));
        let mut restarted = add(2, Purpose::Forward);
        assert!(!is_open(&mut control) && !is_open(&mut newer) && is_open(&mut restarted));
    }
}
