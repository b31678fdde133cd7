//! Follows the orders of the recorder in `test/corpus`, whose README describes the protocol.

use std::io::stdin;
use std::time::Duration;

use crate::client::{Client, Failure, Library};

pub async fn work<L: Library>(client: Client<L>) -> Result<usize, Failure> {
    let mut held = None;
    println!("=ready");
    for line in stdin().lines().map_while(Result::ok) {
        let words: Vec<&str> = line.split(' ').collect();
        let lease = Duration::from_millis(words[2].parse().expect("a lease is given"));
        let result = match (words[0], &held) {
            ("acquire", _) => {
                let lock = client.try_acquire(words[1], lease).await?;
                let is_granted = lock.is_some();
                held = lock.or(held);
                is_granted
            }
            ("renew", Some(lock)) => client.extend(lock, lease).await?,
            (_, Some(lock)) => client.release(lock).await.map(|()| true)?,
            (_, None) => false,
        };
        println!("={result}");
    }
    Ok(0)
}
