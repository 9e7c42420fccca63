//! Survives the SIGBUS that an access to a mapped file raises if the file was truncated externally
//! or cannot be read.
//!
//! A thread announces the bytes that it is about to copy. If they fault, the handler maps an
//! anonymous page over the faulting one, so that the copy completes, and the caller learns that it
//! failed. Any other SIGBUS goes to the previous handler.
#![allow(unsafe_code)]

use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicUsize, compiler_fence};

use nix::libc::{self, c_int, c_void, siginfo_t};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};

/// The access that a thread has in progress.
struct Access {
    start: AtomicUsize,
    end: AtomicUsize,
    has_faulted: AtomicBool,
}

thread_local! {
    // Constant and without a destructor, so the handler can use it without allocating.
    static ACCESS: Access = const {
        Access {
            start: AtomicUsize::new(0),
            end: AtomicUsize::new(0),
            has_faulted: AtomicBool::new(false),
        }
    };
}

/// The previous handler and the page size.
static INSTALLED: OnceLock<(Option<SigAction>, usize)> = OnceLock::new();

/// Runs `copy`, which accesses `bytes` of a file mapping, and returns whether the file backed all
/// of them. If not, the mapping no longer shows the file and must not be used again.
pub(super) fn guarded(bytes: Range<*const u8>, copy: impl FnOnce()) -> bool {
    INSTALLED.get_or_init(|| {
        let action =
            SigAction::new(SigHandler::SigAction(handle), SaFlags::SA_ONSTACK, SigSet::empty());
        // SAFETY: the handler uses only atomics and system calls.
        let previous = unsafe { sigaction(Signal::SIGBUS, &action) };
        // SAFETY: `sysconf` takes no pointer.
        let page_bytes = unsafe { libc::sysconf(libc::_SC_PAGESIZE) };
        (previous.ok(), usize::try_from(page_bytes).unwrap_or(super::PAGE_BYTES))
    });
    ACCESS.with(|access| {
        access.has_faulted.store(false, Relaxed);
        access.start.store(bytes.start.addr(), Relaxed);
        access.end.store(bytes.end.addr(), Relaxed);
        compiler_fence(SeqCst);
        copy();
        compiler_fence(SeqCst);
        access.end.store(0, Relaxed);
        !access.has_faulted.load(Relaxed)
    })
}

extern "C" fn handle(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
    // A fault during the installation recurs after this return.
    let Some((previous, page_bytes)) = INSTALLED.get() else { return };
    // SAFETY: the kernel passes a valid `siginfo_t` to a handler that was installed with
    // SA_SIGINFO.
    let address = unsafe { (*info).si_addr() };
    let is_announced = ACCESS.with(|access| {
        (access.start.load(Relaxed)..access.end.load(Relaxed)).contains(&address.addr())
    });
    if is_announced {
        let page = address.map_addr(|address| address / page_bytes * page_bytes);
        let flags = libc::MAP_FIXED | libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
        // SAFETY: the page belongs to the mapping that the caller of `guarded` borrows, and is
        // unmapped along with it.
        let mapped = unsafe {
            libc::mmap(page, *page_bytes, libc::PROT_READ | libc::PROT_WRITE, flags, -1, 0)
        };
        if mapped != libc::MAP_FAILED {
            ACCESS.with(|access| access.has_faulted.store(true, Relaxed));
            return;
        }
    }

    match previous.map(|action| action.handler()) {
        Some(SigHandler::SigAction(previous)) => previous(signal, info, context),
        Some(SigHandler::Handler(previous)) => previous(signal),
        // SAFETY: both calls are async-signal-safe and take no pointer.
        _ => unsafe {
            libc::signal(signal, libc::SIG_DFL);
            libc::raise(signal);
        },
    }
}
