//! The resolver against name servers of its own.

use hickory_resolver::proto::op::{Message, ResponseCode};
use hickory_resolver::proto::rr::Record;
use hickory_resolver::proto::rr::rdata::{PTR, SRV};
use tokio::net::UdpSocket;

use super::*;
use crate::os::OsRuntime;
use crate::runtime::Runtime;

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime").block_on(future)
}

fn name(text: &str) -> Name {
    Name::from_ascii(text).expect("a name")
}

/// A resolver with these `settings`, whose name server finds the records of a name by `zone`.
async fn resolver(settings: &str, zone: fn(&str) -> Result<Vec<RData>, ResponseCode>) -> DnsResolver {
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a socket");
    let port = socket.local_addr().expect("an address").port();
    let serving = async move {
        let mut question = [0; 512];
        while let Ok((length, client)) = socket.recv_from(&mut question).await {
            let mut answer = Message::from_vec(&question[..length]).expect("a question").into_response();
            let asked = answer.queries[0].name().clone();
            match zone(&asked.to_ascii()) {
                Ok(found) => answer
                    .answers
                    .extend(found.into_iter().map(|it| Record::from_rdata(asked.clone(), 1, it))),
                Err(code) => answer.metadata.response_code = code,
            }
            let _ = socket.send_to(&answer.to_vec().expect("an answer"), client).await;
        }
    };
    OsRuntime::spawn("name server", serving).detach();
    DnsResolver { configuration: settings.into(), port }
}

#[test]
fn names_are_searched_as_by_the_system() {
    let whole = |text| whole_names(text, &[name("a.b"), name("c")], 2).expect("valid");
    assert_eq!(whole("x.y"), ["x.y.a.b.", "x.y.c.", "x.y."].map(name));
    assert_eq!(whole("x.y.z"), ["x.y.z.", "x.y.z.a.b.", "x.y.z.c."].map(name));
    assert_eq!(whole("x.y."), [name("x.y.")]);
}

#[test]
fn a_failure_is_no_missing_service() {
    block_on(async {
        let resolver = resolver("search local.test", |asked| match asked {
            "_good._tcp.a.local.test." => Ok(vec![RData::SRV(SRV::new(0, 0, 2380, name("host.")))]),
            "_broken._tcp.a." => Err(ResponseCode::ServFail),
            _ => Err(ResponseCode::NXDomain),
        });
        let resolver = resolver.await;
        let services = resolver.services("_good._tcp.a").await.expect("services");
        assert_eq!(services, [("host".to_owned(), 2380)]);
        assert_eq!(resolver.services("_missing._tcp.a").await.expect("an answer"), []);
        resolver.services("_broken._tcp.a").await.expect_err("a failure");
    });
}

#[test]
fn an_address_has_all_its_names() {
    block_on(async {
        let zone =
            |_: &str| Ok(["a.clients.test.", "a.peers.test."].map(|it| RData::PTR(PTR(name(it)))).into());
        let names = resolver("nameserver 127.0.0.1", zone).await.names([192, 0, 2, 1].into()).await;
        assert_eq!(names.expect("names"), ["a.clients.test", "a.peers.test"]);
    });
}
