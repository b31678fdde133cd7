//! Retry and wait logic shared by all lock libraries.

use std::time::{Duration, Instant};

use tokio::time::sleep;

/// How long to retry after transient failures, or to wait for a busy lock.
const PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub enum Failure {
    /// A transient failure of the connection or the server.
    Passing(String),
    Lasting(String),
}

pub trait Library {
    type Lock;

    /// Makes one attempt. Returns `None` if another client holds the lock.
    async fn acquire(&self, name: &str, lease: Duration) -> Result<Option<Self::Lock>, Failure>;

    /// False when the lock is lost.
    async fn extend(&self, lock: &Self::Lock, lease: Duration) -> Result<bool, Failure>;

    async fn release(&self, lock: &Self::Lock) -> Result<(), Failure>;
}

/// One user of a lock, with connections of its own.
pub struct Client<L>(pub L);

impl<L: Library> Client<L> {
    pub async fn try_acquire(
        &self,
        name: &str,
        lease: Duration,
    ) -> Result<Option<L::Lock>, Failure> {
        let (lock, waited) = retried(async || self.0.acquire(name, lease).await).await?;
        match lock {
            // The lease started when the server granted the lock, which may be long before the reply arrived.
            Some(lock) if waited > lease / 2 => {
                self.release(&lock).await?;
                Ok(None)
            }
            lock => Ok(lock),
        }
    }

    pub async fn acquire(&self, name: &str, lease: Duration) -> Result<L::Lock, Failure> {
        let asked = Instant::now();
        while asked.elapsed() < PATIENCE {
            if let Some(lock) = self.try_acquire(name, lease).await? {
                return Ok(lock);
            }
            sleep(PAUSE).await;
        }
        Err(Failure::Lasting(format!("{name} did not become free")))
    }

    pub async fn extend(&self, lock: &L::Lock, lease: Duration) -> Result<bool, Failure> {
        Ok(retried(async || self.0.extend(lock, lease).await).await?.0)
    }

    pub async fn release(&self, lock: &L::Lock) -> Result<(), Failure> {
        Ok(retried(async || self.0.release(lock).await).await?.0)
    }
}

/// Retries after transient failures. Returns the result and the duration of the last attempt.
async fn retried<T>(ask: impl AsyncFn() -> Result<T, Failure>) -> Result<(T, Duration), Failure> {
    let begun = Instant::now();
    loop {
        let asked = Instant::now();
        match ask().await {
            Ok(answer) => return Ok((answer, asked.elapsed())),
            Err(Failure::Passing(_)) if begun.elapsed() < PATIENCE => sleep(PAUSE).await,
            Err(failure) => return Err(failure),
        }
    }
}
