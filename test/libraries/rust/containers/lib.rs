//! A substitute for `testcontainers`, which library tests use to start Redis in Docker. Starting a container
//! empties and returns the next server in `PORTS`.

use std::env;
use std::io::{Read, Result, Write};
use std::marker::PhantomData;
use std::net::TcpStream;
use std::sync::atomic::{AtomicUsize, Ordering};

use core::WaitFor;

pub mod core {
    pub struct WaitFor;

    impl WaitFor {
        pub fn message_on_stdout(_: &str) -> Self {
            WaitFor
        }
    }

    pub trait IntoContainerPort {
        fn tcp(self) -> u16;
    }

    impl IntoContainerPort for u16 {
        fn tcp(self) -> u16 {
            self
        }
    }
}

pub mod runners {
    pub use crate::GenericImage as AsyncRunner;
}

pub struct GenericImage;

pub struct ContainerAsync<Image> {
    port: u16,
    image: PhantomData<Image>,
}

impl GenericImage {
    pub fn new(_: &str, _: &str) -> Self {
        GenericImage
    }

    pub fn with_exposed_port(self, _: u16) -> Self {
        self
    }

    pub fn with_wait_for(self, _: WaitFor) -> Self {
        self
    }

    pub async fn start(self) -> Result<ContainerAsync<Self>> {
        static STARTED: AtomicUsize = AtomicUsize::new(0);
        let ports = env::var("PORTS").expect("PORTS has the ports of servers");
        let ports: Vec<u16> = ports
            .split(' ')
            .map(|port| port.parse().expect("a port"))
            .collect();
        let port = ports[STARTED.fetch_add(1, Ordering::Relaxed) % ports.len()];
        let mut server = TcpStream::connect(("127.0.0.1", port))?;
        server.write_all(b"FLUSHALL\r\n")?;
        let mut answer = [0; 5];
        server.read_exact(&mut answer)?;
        assert_eq!(&answer, b"+OK\r\n");
        Ok(ContainerAsync {
            port,
            image: PhantomData,
        })
    }
}

impl<Image> ContainerAsync<Image> {
    pub async fn get_host_port_ipv4(&self, _: u16) -> Result<u16> {
        Ok(self.port)
    }
}
