//! Runs each lock operation in turn.

use std::time::{Duration, Instant};

use futures::future::try_join;
use tokio::time::sleep;

use crate::client::{Client, Failure, Library};

const LONG: Duration = Duration::from_secs(60);
const SHORT: Duration = Duration::from_secs(3);

/// Counts a successful step. A failed step ends the walk.
fn pass(steps: &mut usize, step: &str, is_so: bool) -> Result<(), Failure> {
    if !is_so {
        return Err(Failure::Lasting(format!("it is not so that {step}")));
    }
    println!("{step}");
    *steps += 1;
    Ok(())
}

pub async fn walk<L: Library>(
    connect: impl AsyncFn() -> Result<Client<L>, Failure>,
    urls: &[String],
) -> Result<usize, Failure> {
    let (one, other) = (connect().await?, connect().await?);
    let mut steps = 0;

    let lock = one.acquire("job", LONG).await?;
    pass(&mut steps, "a free lock is granted", true)?;
    let refused = other.try_acquire("job", LONG).await?.is_none();
    pass(&mut steps, "another is refused meanwhile", refused)?;

    let waiting = async { Ok((other.acquire("job", SHORT).await?, Instant::now())) };
    let releasing = async {
        sleep(Duration::from_millis(500)).await;
        let released = Instant::now();
        one.release(&lock).await?;
        Ok::<_, Failure>(released)
    };
    let ((lock, granted), released) = try_join(waiting, releasing).await?;
    pass(
        &mut steps,
        "who waits has it after the release",
        granted >= released,
    )?;

    let extended = other.extend(&lock, LONG).await?;
    sleep(SHORT).await;
    let refused = one.try_acquire("job", LONG).await?.is_none();
    pass(
        &mut steps,
        "an extended lock outlives its first lease",
        extended && refused,
    )?;
    other.release(&lock).await?;

    let asked = Instant::now();
    let lost = one.acquire("job", SHORT).await?;
    let lock = other.acquire("job", LONG).await?;
    pass(
        &mut steps,
        "a lease ends by itself, not too early",
        asked.elapsed() >= SHORT,
    )?;
    let extended = one.extend(&lost, LONG).await?;
    pass(&mut steps, "a lost lock cannot be extended", !extended)?;
    one.release(&lost).await?;
    let refused = one.try_acquire("job", LONG).await?.is_none();
    pass(&mut steps, "a release that is late frees nothing", refused)?;

    other.release(&lock).await?;
    let next = one.acquire("job", LONG).await?;
    other.release(&lock).await?;
    let refused = other.try_acquire("job", LONG).await?.is_none();
    pass(&mut steps, "nor does a second release", refused)?;

    for url in urls {
        close_all_connections(url).await;
    }
    let refused = other.try_acquire("job", LONG).await?.is_none();
    pass(&mut steps, "a lock outlives the connections", refused)?;
    while other.try_acquire("job", LONG).await?.is_none() {
        // rslock does not report a release that failed because its connection was closed.
        one.release(&next).await?;
    }
    pass(&mut steps, "its owner releases it by a new one", true)?;
    Ok(steps)
}

/// Closes the connections of the server's other clients. Does nothing if the server is down.
async fn close_all_connections(url: &str) {
    let client = redis::Client::open(url).expect("the address is well formed");
    if let Ok(mut connection) = client.get_multiplexed_async_connection().await {
        let mut kill = redis::cmd("CLIENT");
        kill.arg("KILL").arg("TYPE").arg("normal");
        kill.exec_async(&mut connection)
            .await
            .expect("CLIENT KILL is known");
    }
}
