//! Copies of registers and stacks of running threads, made by a signal handler.

use std::cell::UnsafeCell;
use std::io;
use std::mem::zeroed;
use std::ptr::{null_mut, without_provenance_mut};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::time::Duration;

/// Bytes of a stack that are copied. Outer callers beyond them are unknown.
const STACK_BYTES: usize = 64 * 1024;
const PAGE_BYTES: usize = 4096;
/// Samples between two calls of [`Sampler::take`]. More are lost.
const SLOTS: usize = 64;

/// The state of a slot: its owner is whoever finds it empty, the handler that fills it, or the sampler.
const EMPTY: u8 = 0;
const IN_USE: u8 = 1;
const FULL: u8 = 2;

/// A thread at the time of the signal.
pub struct Sample {
    pub registers: Registers,
    /// The stack from the stack pointer on. Its end may be unused.
    stack: Box<[u8]>,
    /// Bytes in use.
    length: usize,
}

/// The registers from which callers are found.
#[derive(Clone, Copy, Default)]
pub struct Registers {
    pub instruction: u64,
    pub stack: u64,
    pub frame: u64,
    /// The return address, if the processor keeps it in a register.
    #[cfg(target_arch = "aarch64")]
    pub link: u64,
}

impl Sample {
    /// The eight bytes at an address of the stack.
    pub fn word(&self, address: u64) -> Option<u64> {
        let start = usize::try_from(address.checked_sub(self.registers.stack)?).ok()?;
        let bytes = self.stack[..self.length].get(start..start.checked_add(8)?)?;
        bytes.try_into().map(u64::from_ne_bytes).ok()
    }
}

struct Slot {
    state: AtomicU8,
    sample: UnsafeCell<Sample>,
}

#[expect(unsafe_code, reason = "the state gives the sample to one thread at a time")]
unsafe impl Sync for Slot {}

/// Never freed, because a handler may still run when its profile is over.
static SAMPLES: OnceLock<Vec<Slot>> = OnceLock::new();
static IS_TAKEN: AtomicBool = AtomicBool::new(false);

fn samples() -> &'static [Slot] {
    SAMPLES.get_or_init(|| {
        let sample = || Sample {
            registers: Registers::default(),
            stack: vec![0; STACK_BYTES].into_boxed_slice(),
            length: 0,
        };
        let slot = |_| Slot { state: AtomicU8::new(EMPTY), sample: UnsafeCell::new(sample()) };
        (0..SLOTS).map(slot).collect()
    })
}

/// Takes samples until it is dropped. There is one at a time.
pub struct Sampler(());

impl Sampler {
    pub fn start(interval: Duration) -> io::Result<Sampler> {
        if IS_TAKEN.swap(true, Ordering::AcqRel) {
            return Err(io::Error::new(io::ErrorKind::ResourceBusy, "another profile is being taken"));
        }
        let sampler = Sampler(());
        sampler.take(|_| {});
        #[expect(unsafe_code, reason = "the handler calls only functions that are safe in signal handlers")]
        let result = unsafe {
            let mut action: libc::sigaction = zeroed();
            action.sa_sigaction = on_signal as *const () as usize;
            action.sa_flags = libc::SA_SIGINFO | libc::SA_RESTART;
            libc::sigaction(libc::SIGPROF, &raw const action, null_mut())
        };
        if result != 0 || !set_timer(interval) {
            return Err(io::Error::last_os_error());
        }
        Ok(sampler)
    }

    /// Passes on the samples since the last call.
    pub fn take(&self, mut receive: impl FnMut(&Sample)) {
        for slot in samples() {
            if slot.state.load(Ordering::Acquire) == FULL {
                #[expect(unsafe_code, reason = "no handler uses a full slot, and there is one sampler")]
                receive(unsafe { &*slot.sample.get() });
                slot.state.store(EMPTY, Ordering::Release);
            }
        }
    }
}

impl Drop for Sampler {
    /// The handler stays, because a signal may still be on its way, and would end the process without one.
    fn drop(&mut self) {
        set_timer(Duration::ZERO);
        IS_TAKEN.store(false, Ordering::Release);
    }
}

/// Sends a signal after each `interval` of CPU time, or none if it is zero. Returns whether that works.
fn set_timer(interval: Duration) -> bool {
    let interval = libc::timeval { tv_sec: 0, tv_usec: interval.subsec_micros().into() };
    let timer = libc::itimerval { it_interval: interval, it_value: interval };
    #[expect(unsafe_code, reason = "the system call only reads the timer")]
    let result = unsafe { libc::setitimer(libc::ITIMER_PROF, &raw const timer, null_mut()) };
    result == 0
}

/// Runs on the interrupted thread. It must not allocate, wait or panic.
extern "C" fn on_signal(_: libc::c_int, _: *mut libc::siginfo_t, context: *mut libc::c_void) {
    let take = |slot: &&Slot| {
        slot.state.compare_exchange(EMPTY, IN_USE, Ordering::Acquire, Ordering::Relaxed).is_ok()
    };
    let Some(slot) = SAMPLES.get().and_then(|slots| slots.iter().find(take)) else { return };
    #[expect(unsafe_code, reason = "the kernel passes a context, and the slot is ours")]
    unsafe {
        let error = *libc::__errno_location();
        let sample = &mut *slot.sample.get();
        sample.registers = registers(&*context.cast::<libc::ucontext_t>());
        sample.length = copy_memory(sample.registers.stack, &mut sample.stack);
        *libc::__errno_location() = error;
    }
    slot.state.store(FULL, Ordering::Release);
}

#[cfg(target_arch = "x86_64")]
fn registers(context: &libc::ucontext_t) -> Registers {
    let register = |name: libc::c_int| context.uc_mcontext.gregs[name as usize].cast_unsigned();
    Registers {
        instruction: register(libc::REG_RIP),
        stack: register(libc::REG_RSP),
        frame: register(libc::REG_RBP),
    }
}

#[cfg(target_arch = "aarch64")]
fn registers(context: &libc::ucontext_t) -> Registers {
    let machine = &context.uc_mcontext;
    Registers { instruction: machine.pc, stack: machine.sp, frame: machine.regs[29], link: machine.regs[30] }
}

/// Copies this process's memory from `start` on, up to a page that it does not have. Returns the number of bytes.
fn copy_memory(start: u64, target: &mut [u8]) -> usize {
    let part =
        |address: usize, length| libc::iovec { iov_base: without_provenance_mut(address), iov_len: length };
    // The kernel copies whole parts, so each one ends with its page.
    let mut pages = [part(0, 0); STACK_BYTES / PAGE_BYTES];
    let mut address = start as usize;
    for page in &mut pages {
        *page = part(address, PAGE_BYTES - address % PAGE_BYTES);
        address = address.wrapping_add(page.iov_len);
    }
    let local = libc::iovec { iov_base: target.as_mut_ptr().cast(), iov_len: target.len() };
    #[expect(unsafe_code, reason = "the system call writes into the target and checks the other addresses")]
    let copied = unsafe {
        let count = pages.len() as libc::c_ulong;
        libc::process_vm_readv(libc::getpid(), &raw const local, 1, pages.as_ptr(), count, 0)
    };
    usize::try_from(copied).unwrap_or(0)
}
