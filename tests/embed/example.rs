//! A member that serves for as long as `work` takes.

use etched::{Config, Member};

pub async fn run(data_dir: &str, work: impl AsyncFnOnce(&str)) -> Result<(), etched::embed::Error> {
    let ports = ["--listen-client-urls=http://127.0.0.1:0", "--listen-peer-urls=http://127.0.0.1:0"];
    let member = Member::start(Config::from_flags(["--data-dir", data_dir].into_iter().chain(ports))?);
    let addresses = member.ready().await?;
    work(&addresses[0]).await;
    member.stop().await?;
    Ok(())
}
