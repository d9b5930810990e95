//! `etched util downgrade`: makes the data directory of a stopped member one that releases of format 2 open.

use super::flags::Given;
use super::host::UtilHost;
use super::survivors;
use crate::node::downgrade;

/// The text to print.
pub(super) async fn run<H: UtilHost>(host: &H, given: Given) -> Result<String, String> {
    let [path] = &given.paths[..] else {
        return Err("specify the data directory of one stopped member: etched util downgrade DIR".to_owned());
    };
    let _progress = host.progress("converting the data directory", None);
    downgrade::<H::Runtime>(&survivors::open(host, path)?).await.map_err(|error| error.to_string())?;
    Ok(format!(
        "{path} has format 2. Start the older release in it; this one would convert it again.\n\
         That release keeps all data in memory.\n"
    ))
}
