//! Random requests to programs, and a model of their responses.

use etched_proto::{etcdserverpb as pb, mvccpb};
use etched_testkit::generate::{Generator, Hint, Weights};
use etched_testkit::model::Model;
use etched_testkit::{Request, Response};
use futures_util::FutureExt;
use pb::request_op::Request as Op;
use sim_check::Checked;
use sim_workloads::clients::session::{Metadata, send};
use sim_workloads::clients::transport::Channel;
use sim_world::rng::RandomStream;

use super::super::examiner::{Examined, Examiner, grant, txn};
use super::super::tables::all_keys;
use super::program::Program;

pub struct Writer {
    model: Model,
    generator: Generator,
}

impl Writer {
    pub async fn new(it: &mut Examiner, program: &Program) -> Examined<Writer> {
        let weights = Weights {
            range: 0,
            lease: 0,
            invalid_per_mille: 0,
            serializable_per_mille: 0,
            ..Weights::default()
        };
        let mut writer =
            Writer { model: Model::new(), generator: Generator::from_seed(it.random.word(), weights) };
        for id in [1, 2] {
            writer.send(it, program, grant(id, 9000)).await?;
        }
        Ok(writer)
    }

    pub async fn send(&mut self, it: &Examiner, program: &Program, request: Request) -> Checked {
        let (channel, metadata) = (Channel::Grpc(program.channel(it).await?), Metadata::new(0));
        let expected = self.model.apply(&request).map(comparable).map_err(|failure| failure.text);
        let found =
            it.wait("a response", send(channel, request.clone(), false, &metadata).unit_error()).await?;
        let found = found.map(comparable).map_err(|status| status.message().to_owned());
        it.expect(&if found == expected { String::new() } else { format!("{request:?}") }, found, expected)
    }

    fn hint(&self) -> Hint {
        Hint {
            revision: self.model.revision(),
            compact_revision: self.model.compact_revision(),
            leases: self.model.leases().collect(),
        }
    }

    /// A read of many keys whose options all matter to the result.
    fn draw_range(&mut self, random: &mut RandomStream) -> pb::RangeRequest {
        let hint = self.hint();
        let mut range = pb::RangeRequest { serializable: false, ..self.generator.range(&hint) };
        if random.coin() {
            (range.key, range.range_end) = ("\0".into(), "\0".into());
        }
        range.revision =
            if range.revision == 0 { 0 } else { range.revision.clamp(hint.compact_revision, hint.revision) };
        (range.limit, range.sort_order, range.sort_target) =
            (random.below(4) as i64, random.below(3) as i32, random.below(5) as i32);
        range
    }

    pub async fn write(&mut self, it: &Examiner, program: &Program, count: u64) -> Checked {
        for _ in 0..count {
            let request = self.generator.request(&self.hint());
            self.send(it, program, request).await?;
        }
        Ok(())
    }

    pub fn records(&mut self) -> Vec<mvccpb::KeyValue> {
        let Ok(Response::Range(all)) = self.model.apply(&Request::Range(all_keys())) else {
            unreachable!("a valid range")
        };
        all.kvs
    }
}

fn comparable(response: Response) -> Response {
    response.without_member().normalized()
}

/// Thousands of reads for the price of a few: some combinations of options are too rare for the usual clients.
pub async fn many_requests(it: &mut Examiner) -> Checked {
    let mut program = Program::new(it, "a");
    program.set("snapshot-count", "30").start().expect_ready(it).await?;
    let mut writer = Writer::new(it, &program).await?;
    for _ in 0..30 {
        writer.write(it, &program, 20).await?;
        if it.random.below(6) == 0 {
            it.run.world.power_cut(program.host.node);
            program.start().expect_ready(it).await?;
        }
        let mut ranges: Vec<_> = (0..110).map(|_| writer.draw_range(&mut it.random)).collect();
        for range in ranges.split_off(100) {
            writer.send(it, &program, Request::Range(range)).await?;
        }
        writer
            .send(
                it,
                &program,
                Request::Txn(txn(ranges.into_iter().map(Op::RequestRange).collect(), Vec::new())),
            )
            .await?;
    }
    Ok(())
}

pub async fn records(it: &Examiner, program: &Program) -> Examined<Vec<mvccpb::KeyValue>> {
    let mut client = pb::kv_client::KvClient::new(program.channel(it).await?);
    Ok(it.wait("all keys", client.range(all_keys())).await?.into_inner().kvs)
}
