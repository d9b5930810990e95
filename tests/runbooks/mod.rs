//! What operators do to data directories, and the advice that the binary gives them, followed word for word. Each test
//! ends with one cluster that has its data, and each refused start must leave the disk as it was.

mod advice;
mod damage;
mod etcdutl;
mod from_etcd;
mod layout;
mod members;
mod recovery;
mod revisions;
mod salvage;
mod site;
mod takeover;
mod wal_dir;
