//! Lets the parts of one task wake each other cheaply.
//!
//! When a task wakes itself, tokio puts it at the end of a queue and wakes another worker thread.
//! That costs more than a small request. So this module polls such a task again at once.
//!
//! *Invariant*: a poll begins after each wake.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering::AcqRel};
use std::task::{Context, Poll, Wake, Waker};

use futures::task::AtomicWaker;

/// After this many polls in a row, other tasks get their turn.
const POLLS_MAX: usize = 8;

const WAITING: u8 = 0;
const POLLED: u8 = 1;
const WOKEN: u8 = 2;

#[derive(Default)]
struct OwnWaker {
    state: AtomicU8,
    task: AtomicWaker,
}

impl Wake for OwnWaker {
    fn wake(self: Arc<OwnWaker>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<OwnWaker>) {
        if self.state.swap(WOKEN, AcqRel) == WAITING {
            self.task.wake();
        }
    }
}

/// Runs `future`, and polls it again at once if it was woken during its poll.
pub async fn repoll_on_self_wake<F: Future>(mut future: Pin<&mut F>) -> F::Output {
    let own = Arc::new(OwnWaker::default());
    let waker = Waker::from(own.clone());
    std::future::poll_fn(|task| {
        own.task.register(task.waker());
        for _ in 0..POLLS_MAX {
            own.state.swap(POLLED, AcqRel);
            let polled = future.as_mut().poll(&mut Context::from_waker(&waker));
            if polled.is_ready() || own.state.swap(WAITING, AcqRel) == POLLED {
                return polled;
            }
        }
        task.waker().wake_by_ref();
        Poll::Pending
    })
    .await
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::atomic::AtomicUsize;

    use futures::channel::mpsc;
    use futures::{SinkExt as _, StreamExt as _};

    use super::*;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Wakes>) {
            self.0.fetch_add(1, AcqRel);
        }
    }

    #[test]
    fn a_task_that_wakes_itself_gives_way_only_after_the_limit() {
        for (own_wakes, is_ready) in [(POLLS_MAX - 1, true), (POLLS_MAX, false)] {
            let mut left = own_wakes;
            let busy = pin!(std::future::poll_fn(|context| {
                let Some(fewer) = left.checked_sub(1) else { return Poll::Ready(()) };
                left = fewer;
                context.waker().wake_by_ref();
                Poll::Pending
            }));
            let wakes = Arc::new(Wakes::default());
            let polled = pin!(repoll_on_self_wake(busy))
                .poll(&mut Context::from_waker(&wakes.clone().into()));
            assert_eq!(
                (polled.is_ready(), wakes.0.swap(0, AcqRel)),
                (is_ready, usize::from(!is_ready))
            );
        }
    }

    #[tokio::test]
    async fn no_wake_of_another_thread_is_lost() {
        let (mut sender, numbers) = mpsc::channel(0);
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            runtime.block_on(sender.send_all(&mut futures::stream::iter(0..20_000).map(Ok)))
        });
        let patience = std::time::Duration::from_secs(60);
        let count = tokio::time::timeout(
            patience,
            tokio::spawn(async { repoll_on_self_wake(pin!(numbers.count())).await }),
        );
        assert_eq!(count.await.unwrap().unwrap(), 20_000);
        thread.join().unwrap().unwrap();
    }
}
