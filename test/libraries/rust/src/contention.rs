//! Workers contend for one lock and check mutual exclusion.

use std::fs::{OpenOptions, remove_file};
use std::path::Path;
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use tokio::time::sleep;

use crate::client::{Client, Failure, Library};

const WORKERS: usize = 5;
const DURATION: Duration = Duration::from_secs(20);
/// The lease is long, so that a stall of the machine is not mistaken for a double grant.
const LEASE: Duration = Duration::from_secs(10);
/// Every Nth turn holds the lock for a second.
const LONG_TURN_EVERY: usize = 25;

/// Returns the total number of turns that the workers took.
pub async fn contend<L: Library>(
    connect: impl AsyncFn() -> Result<Client<L>, Failure>,
    scratch: &Path,
) -> Result<usize, Failure> {
    let file = scratch.join("owner");
    let end = Instant::now() + DURATION;
    let workers = (0..WORKERS).map(async |_| take_turns(connect().await?, &file, end).await);
    Ok(try_join_all(workers).await?.iter().sum())
}

async fn take_turns<L: Library>(
    client: Client<L>,
    file: &Path,
    end: Instant,
) -> Result<usize, Failure> {
    let alone = |error| Failure::Lasting(format!("{} under the lock: {error}", file.display()));
    let mut turns = 0;
    while Instant::now() < end {
        let lock = client.acquire("contended", LEASE).await?;
        OpenOptions::new()
            .write(true)
            .create_new(true)
            .open(file)
            .map_err(alone)?;
        turns += 1;
        let work = if turns % LONG_TURN_EVERY == 0 {
            1_000
        } else {
            3
        };
        sleep(Duration::from_millis(work)).await;
        remove_file(file).map_err(alone)?;
        client.release(&lock).await?;
    }
    Ok(turns)
}
