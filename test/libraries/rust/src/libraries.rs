//! The libraries under test.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use deadpool_redis::{Config, Pool, PoolError, Runtime};
use redis::aio::{ConnectionLike, ConnectionManager};
use redis::{RedisError, Script};
use rslock::{LockError, LockManager};

use crate::client::{Failure, Library};

/// Errors of a temporarily unavailable server. After UNKNOWN the command may have been executed.
const PASSING: [&str; 6] = [
    "CLUSTERDOWN",
    "LOADING",
    "MASTERDOWN",
    "READONLY",
    "TRYAGAIN",
    "UNKNOWN",
];

impl From<RedisError> for Failure {
    fn from(error: RedisError) -> Self {
        let passes =
            error.is_io_error() || error.code().is_some_and(|code| PASSING.contains(&code));
        let kind = if passes {
            Failure::Passing
        } else {
            Failure::Lasting
        };
        kind(error.to_string())
    }
}

impl From<PoolError> for Failure {
    fn from(error: PoolError) -> Self {
        match error {
            PoolError::Backend(error) => error.into(),
            other => Failure::Lasting(other.to_string()),
        }
    }
}

/// rslock does not distinguish a busy lock from a server failure, and does not report whether a release succeeded.
pub struct Rslock(LockManager);

impl Rslock {
    pub fn new(urls: &[String]) -> Self {
        Rslock(LockManager::new(urls.to_vec()))
    }
}

impl Library for Rslock {
    type Lock = rslock::Lock;

    async fn acquire(&self, name: &str, lease: Duration) -> Result<Option<Self::Lock>, Failure> {
        match self.0.lock(name, lease).await {
            Ok(lock) => Ok(Some(lock)),
            Err(LockError::Unavailable | LockError::TtlExceeded) => Ok(None),
            Err(error) => Err(Failure::Lasting(error.to_string())),
        }
    }

    async fn extend(&self, lock: &Self::Lock, lease: Duration) -> Result<bool, Failure> {
        match self.0.extend(lock, lease).await {
            Ok(_) => Ok(true),
            Err(LockError::Unavailable | LockError::TtlExceeded) => Ok(false),
            Err(error) => Err(Failure::Lasting(error.to_string())),
        }
    }

    async fn release(&self, lock: &Self::Lock) -> Result<(), Failure> {
        self.0.unlock(lock).await;
        Ok(())
    }
}

pub trait Connections {
    async fn get(&self) -> Result<impl ConnectionLike, Failure>;
}

impl Connections for ConnectionManager {
    async fn get(&self) -> Result<impl ConnectionLike, Failure> {
        Ok(self.clone())
    }
}

impl Connections for Pool {
    async fn get(&self) -> Result<impl ConnectionLike, Failure> {
        Ok(Pool::get(self).await?)
    }
}

/// `SET NX PX` with the owner's token, and scripts that compare it.
pub struct SetNx<C> {
    connections: C,
    extend: Script,
    release: Script,
}

pub struct Held {
    name: String,
    token: u64,
}

impl SetNx<ConnectionManager> {
    pub async fn managed(url: &str) -> Result<Self, Failure> {
        Ok(Self::over(
            ConnectionManager::new(redis::Client::open(url)?).await?,
        ))
    }
}

impl SetNx<Pool> {
    pub fn pooled(url: &str) -> Result<Self, Failure> {
        let pool = Config::from_url(url).create_pool(Some(Runtime::Tokio1));
        pool.map(Self::over)
            .map_err(|error| Failure::Lasting(error.to_string()))
    }
}

impl<C> SetNx<C> {
    fn over(connections: C) -> Self {
        let if_owner = |command: &str| {
            Script::new(&format!(
                "if redis.call('get', KEYS[1]) == ARGV[1] then return {command} end return 0"
            ))
        };
        SetNx {
            connections,
            extend: if_owner("redis.call('pexpire', KEYS[1], ARGV[2])"),
            release: if_owner("redis.call('del', KEYS[1])"),
        }
    }
}

impl<C: Connections> Library for SetNx<C> {
    type Lock = Held;

    async fn acquire(&self, name: &str, lease: Duration) -> Result<Option<Held>, Failure> {
        static TOKENS: AtomicU64 = AtomicU64::new(1);
        let token = TOKENS.fetch_add(1, Ordering::Relaxed);
        let held = Held {
            name: name.to_owned(),
            token,
        };
        let mut command = redis::cmd("SET");
        command
            .arg(name)
            .arg(token)
            .arg("NX")
            .arg("PX")
            .arg(lease.as_millis() as u64);
        let mut connection = self.connections.get().await?;
        match command.query_async::<Option<String>>(&mut connection).await {
            Ok(answer) => Ok(answer.map(|_| held)),
            Err(error) => {
                // The lock may have been granted despite the error.
                let _ = self.release(&held).await;
                Err(error.into())
            }
        }
    }

    async fn extend(&self, held: &Held, lease: Duration) -> Result<bool, Failure> {
        let mut connection = self.connections.get().await?;
        let mut call = self.extend.key(&held.name);
        call.arg(held.token).arg(lease.as_millis() as u64);
        Ok(call.invoke_async::<bool>(&mut connection).await?)
    }

    async fn release(&self, held: &Held) -> Result<(), Failure> {
        let mut connection = self.connections.get().await?;
        let mut call = self.release.key(&held.name);
        call.arg(held.token)
            .invoke_async::<bool>(&mut connection)
            .await?;
        Ok(())
    }
}
