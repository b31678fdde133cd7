//! Lock libraries on a server under test: `lock-clients LIBRARY walk|contention|worker SCRATCH PORT…`.

mod client;
mod contention;
mod libraries;
mod walk;
mod worker;

use std::env;
use std::path::PathBuf;
use std::process::ExitCode;

use client::{Client, Failure, Library};
use libraries::{Rslock, SetNx};

/// What to do with the library, and where.
struct Task {
    name: String,
    scratch: PathBuf,
    urls: Vec<String>,
}

impl Task {
    async fn run<L: Library>(
        &self,
        open: impl AsyncFn() -> Result<L, Failure>,
    ) -> Result<usize, Failure> {
        let connect = async || Ok(Client(open().await?));
        match self.name.as_str() {
            "walk" => walk::walk(connect, &self.urls).await,
            "contention" => contention::contend(connect, &self.scratch).await,
            "worker" => worker::work(connect().await?).await,
            other => Err(Failure::Lasting(format!("{other} is no task"))),
        }
    }
}

async fn run(mut words: impl Iterator<Item = String>) -> Result<usize, Failure> {
    let mut next = || {
        words
            .next()
            .expect("library, task, folder and ports are given")
    };
    let (library, name, scratch) = (next(), next(), next().into());
    let urls =
        words.map(|port| std::env::var("REDIS_URL").unwrap_or(format!("redis://127.0.0.1:{port}")));
    let task = Task {
        name,
        scratch,
        urls: urls.collect(),
    };
    let first = task.urls.first().expect("a port is given");
    match library.as_str() {
        "rslock" => task.run(async || Ok(Rslock::new(&task.urls))).await,
        "redis-rs" => task.run(async || SetNx::managed(first).await).await,
        "deadpool-redis" => task.run(async || SetNx::pooled(first)).await,
        other => Err(Failure::Lasting(format!("{other} is no library"))),
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match run(env::args().skip(1)).await {
        Ok(passed) => {
            println!("passed: {passed}");
            ExitCode::SUCCESS
        }
        Err(Failure::Passing(text) | Failure::Lasting(text)) => {
            eprintln!("{text}");
            ExitCode::FAILURE
        }
    }
}
