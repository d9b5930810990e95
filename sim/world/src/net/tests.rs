//! A writer that waits for the window of a machine that has restarted.

use std::future::pending;
use std::io::ErrorKind;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::runtime::{Listener, Net};
use tokio::io::AsyncWriteExt;

use crate::{World, WorldConfig, isolated, lock};

#[test]
fn a_zero_window_probe_draws_a_reset_after_a_power_cut() {
    let errors = isolated(|| {
        let world = World::new(1, WorldConfig::default());
        let (reader, writer) = (world.add_node("n1"), world.add_node("c1"));
        let (main, error) = (world.clone(), Arc::new(Mutex::new(None)));
        world.run(async move {
            let (listening, dialling, seen) = (main.clone(), main.clone(), error.clone());
            main.start(reader, async move {
                let mut listener = listening.net_of(reader).listen(&reader.address(1)).await.expect("a port");
                let _unread = listener.accept().await;
                pending().await
            });
            main.sleep(Duration::from_millis(10)).await;
            main.start(writer, async move {
                let mut stream = dialling.net_of(writer).dial(&reader.address(1)).await.expect("connected");
                let written = stream.write_all(&[0; 1 << 17]).await;
                *lock(&seen) = written.err().map(|error| error.kind());
            });
            main.sleep(Duration::from_secs(1)).await;
            main.power_cut(reader);
            main.sleep(Duration::from_secs(1)).await;
            let while_off = *lock(&error);
            main.start(reader, pending());
            main.sleep(Duration::from_secs(3)).await;
            [while_off, *lock(&error)]
        })
    });
    assert_eq!(errors, [None, Some(ErrorKind::ConnectionReset)]);
}
