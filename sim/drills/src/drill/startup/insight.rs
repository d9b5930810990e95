//! An operator asks who loads a cluster, what fills it and who has changed it.

use etched_proto::etcdserverpb as pb;
use futures_util::future::try_join;
use serde_json::{Value, json};
use sim_check::Checked;
use sim_member::program::run_util;

use super::super::examiner::{Examined, Examiner, pause, put};
use super::program::{Program, found};

async fn report(it: &Examiner, program: &Program, command: &str) -> Examined<Value> {
    let (line, mut out) = (format!("{command} -w json --endpoints={}", program.client_address()), Vec::new());
    let exit = run_util(&it.cluster.host(it.node), &Vec::from_iter(line.split(' ')), &mut out).await;
    it.expect(&line, exit, (0, None))?;
    Ok(serde_json::from_slice(&out).unwrap_or_default())
}

pub async fn incident(it: &mut Examiner) -> Checked {
    let [mut a, b, c] = found(it, ["a", "b", "c"]).await?;
    let writes = it.random.between(2, 12);
    let load = async {
        let mut kv = pb::kv_client::KvClient::new(b.channel(it).await?);
        pause(500).await;
        for _ in 0..writes {
            it.wait("a put", kv.put(put("/hot/key", 600))).await?;
        }
        Ok(())
    };
    let (top, ()) = try_join(report(it, &a, "top --interval=4s"), load).await?;
    let counted = top["clients"][0]["requests_per_second"].as_f64().map(|rate| (4.0 * rate).round() as u64);
    it.expect(
        "the load at another member",
        (&top["prefixes"][0]["prefix"], counted),
        (&json!("/hot/"), Some(writes)),
    )?;

    let mut auth = pb::auth_client::AuthClient::new(a.channel(it).await?);
    it.wait("a role", auth.role_add(pb::AuthRoleAddRequest { name: "r".to_owned() })).await?;
    pause(100).await;
    let lines =
        |program: &Program| program.log().iter().filter(|line| line["msg"] == "created a role").count();
    it.expect("the lines about the role", [&a, &b, &c].map(lines), [1, 0, 0])?;
    it.run.world.power_cut(a.host.node);
    a.start().expect_ready(it).await?;
    a.members(it).await?;
    it.expect("those lines after a restart", lines(&a), 0)?;

    drop((b, c));
    pause(1000).await;
    let du = report(it, &a, "du").await?;
    it.expect("the versions without a quorum", &du["most_rewritten_keys"][0]["versions"], &json!(writes))?;
    let top = report(it, &a, "top").await?;
    it.expect("the role of a dead member", &top["members"][2]["role"], &json!("unreachable"))
}
