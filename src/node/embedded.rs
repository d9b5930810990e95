//! Writes for a program that embeds a member. Their responses have all values in memory.

use super::Node;
use super::api::{Header, RequestContext};
use crate::runtime::Runtime;
use crate::types::{
    DeleteRangeRequest, DeleteRangeResponse, Error, PutRequest, PutResponse, TxnRequest, TxnResponse,
};

impl<R: Runtime> Node<R> {
    /// KV.Put.
    pub async fn put(
        &self,
        request: PutRequest,
        context: RequestContext,
    ) -> Result<(PutResponse, Header), Error> {
        let _hold = self.hold();
        let (mut response, header) = self.execute_put(request, context).await?;
        self.own_values(response.prev_kv.as_mut_slice(), context).await;
        Ok((response, header))
    }

    /// KV.DeleteRange.
    pub async fn delete_range(
        &self,
        request: DeleteRangeRequest,
        context: RequestContext,
    ) -> Result<(DeleteRangeResponse, Header), Error> {
        let _hold = self.hold();
        let (mut response, header) = self.execute_delete_range(request, context).await?;
        self.own_values(&mut response.prev_kvs, context).await;
        Ok((response, header))
    }

    /// KV.Txn.
    pub async fn txn(
        &self,
        request: TxnRequest,
        context: RequestContext,
    ) -> Result<(TxnResponse, Header), Error> {
        let _hold = self.hold();
        let (mut response, header) = self.execute_txn(request, context).await?;
        self.own_txn_values(&mut response, context).await;
        Ok((response, header))
    }
}
