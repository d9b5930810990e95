//! What one connection holds of a budget.
//!
//! A connection has many small charges, so it takes memory from the budget in larger steps. It cannot give back a
//! part on demand: when it has to give way to other clients, it is closed.

use std::sync::Arc;

use bytes::Bytes;

use super::Origin;
use super::budget::{Budget, Holder, Permit, Urgency};
use super::eviction::{Eviction, Tenant};
use crate::runtime::lock;
use crate::runtime::sync::Mutex;
use crate::runtime::sync::atomic::{AtomicBool, Ordering};
use crate::types::Error;

/// Smallest step in which an account takes memory from its budget.
const STEP_BYTES: usize = 16 * 1024;

/// The charges of one connection in one budget. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Account(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    budget: Budget,
    origin: Origin,
    /// Bytes that need no permit, because the fixed charge of the connection includes them.
    free_bytes: usize,
    tenant: Arc<Tenant>,
    balance: Mutex<Balance>,
}

#[derive(Debug, Default)]
struct Balance {
    /// The sum of all charges.
    used: usize,
    /// The size of `permit`. Invariant: `used <= free_bytes + covered`.
    covered: usize,
    permit: Option<Permit>,
}

impl Balance {
    fn assert_covered(&self, free_bytes: usize) {
        assert!(
            self.used.saturating_sub(free_bytes) <= self.covered,
            "an account's permit covers its charges"
        );
        assert_eq!(
            self.permit.is_some(),
            self.used > free_bytes,
            "an account has a permit exactly while it needs one"
        );
    }
}

/// Bytes of an account, which are released on drop.
#[derive(Debug)]
pub(crate) struct Charge {
    account: Account,
    bytes: usize,
}

impl Account {
    pub fn new(budget: &Budget, origin: Origin, free_bytes: usize, eviction: Arc<Eviction>) -> Self {
        let tenant = Arc::new(Tenant { eviction, has_progressed: AtomicBool::new(false) });
        Account(Arc::new(Shared {
            budget: budget.clone(),
            origin,
            free_bytes,
            tenant,
            balance: Mutex::default(),
        }))
    }

    /// An empty charge.
    pub fn charge(&self) -> Charge {
        Charge { account: self.clone(), bytes: 0 }
    }

    /// Whether the connection is so close to its limit that it should begin no further work. The rest is for the work
    /// that it has begun.
    pub fn is_nearly_full(&self, more_bytes: usize) -> bool {
        lock(&self.0.balance).used.saturating_add(more_bytes) > self.0.budget.connection_bytes() / 8 * 7
    }

    fn add(&self, bytes: usize, urgency: Urgency) -> Result<(), Error> {
        let Shared { budget, origin, free_bytes, tenant, balance } = &*self.0;
        let mut balance = lock(balance);
        let needed = (balance.used + bytes).saturating_sub(*free_bytes);
        if needed > balance.covered {
            let covered = needed.next_multiple_of(step(needed));
            match &balance.permit {
                Some(permit) => permit.resize_with(covered, urgency)?,
                None => {
                    let holder = Holder::Connection(tenant.clone());
                    balance.permit = Some(budget.take_for(holder, *origin, covered, urgency)?);
                }
            }
            balance.covered = covered;
        }
        balance.used += bytes;
        balance.assert_covered(*free_bytes);
        Ok(())
    }

    fn release(&self, bytes: usize) {
        self.0.tenant.has_progressed.store(true, Ordering::Relaxed);
        let mut balance = lock(&self.0.balance);
        balance.used = balance.used.checked_sub(bytes).expect("only what was charged is released");
        let needed = balance.used.saturating_sub(self.0.free_bytes);
        if needed == 0 {
            (balance.permit, balance.covered) = (None, 0);
        } else if balance.covered > needed + 2 * step(needed) {
            balance.covered = needed.next_multiple_of(step(needed));
            // Fails if the connection is being closed.
            let _ = balance.permit.as_ref().map(|permit| permit.resize(balance.covered));
        }
        balance.assert_covered(self.0.free_bytes);
    }
}

fn step(bytes: usize) -> usize {
    (bytes / 64).next_power_of_two().max(STEP_BYTES)
}

impl Charge {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// What the connection may still add to all its charges.
    pub fn room_bytes(&self) -> usize {
        let used = lock(&self.account.0.balance).used;
        self.account.0.budget.connection_bytes().saturating_sub(used)
    }

    /// Changes the size. Errors: that of the budget; the size is then unchanged.
    pub fn resize(&mut self, bytes: usize, urgency: Urgency) -> Result<(), Error> {
        if bytes > self.bytes {
            self.account.add(bytes - self.bytes, urgency)?;
        } else if bytes < self.bytes {
            self.account.release(self.bytes - bytes);
        }
        self.bytes = bytes;
        Ok(())
    }

    /// Changes the size for memory that the connection can do without, so it leaves room for what it cannot.
    pub fn resize_sparing(&mut self, bytes: usize, urgency: Urgency) -> bool {
        let (account, more) = (&self.account, bytes.saturating_sub(self.bytes));
        let is_tight = urgency == Urgency::Patient
            && more > STEP_BYTES
            && (account.is_nearly_full(more) || account.0.budget.is_crowded(more));
        !is_tight && self.resize(bytes, urgency).is_ok()
    }

    /// Changes the size for memory that the connection cannot do without. If there is none, the connection is closed.
    pub fn require(&mut self, bytes: usize) {
        if self.resize(bytes, Urgency::Fair).is_err() {
            self.account.0.tenant.eviction.begin();
        }
    }

    /// Moves at most `bytes` to a new charge.
    pub fn split(&mut self, bytes: usize) -> Charge {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        Charge { account: self.account.clone(), bytes }
    }

    /// Takes over a charge of the same account.
    pub fn merge(&mut self, mut other: Charge) {
        assert!(Arc::ptr_eq(&self.account.0, &other.account.0), "charges stay in their account");
        self.bytes += std::mem::take(&mut other.bytes);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.account.release(self.bytes);
        }
    }
}

/// `data`, which keeps `guard` until it and all its slices are freed.
pub(crate) fn guarded(data: impl AsRef<[u8]> + Send + 'static, guard: impl Send + 'static) -> Bytes {
    struct Guarded<D, G>(D, G);

    impl<D: AsRef<[u8]>, G> AsRef<[u8]> for Guarded<D, G> {
        fn as_ref(&self) -> &[u8] {
            self.0.as_ref()
        }
    }

    Bytes::from_owner(Guarded(data, guard))
}
