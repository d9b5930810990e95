//! The search for a valid chain from a certificate to a trust anchor.

use rustls::CertificateError::{BadSignature, UnknownIssuer};

use super::certificate::{Certificate, Refusal};
use super::extensions::Purpose;
use super::key::Algorithms;
use super::policy::PolicyPath;
use super::pool::Pool;

/// Issuers that are tried in one search, as in Go. Bounds the signature checks and the depth of the recursion.
const MAX_CANDIDATES: usize = 100;
/// Comparisons of a name with a name constraint in one search.
const MAX_COMPARISONS: usize = 1_000_000;

/// Checks that `leaf` is in `anchors`, or has a chain to one of them that is valid at the Unix time `now`.
pub fn verify_chain(
    leaf: &Certificate,
    intermediates: &Pool,
    anchors: &Pool,
    purpose: Purpose,
    now: i64,
    algorithms: &Algorithms,
) -> Result<(), Refusal> {
    leaf.check(purpose, now)?;
    if anchors.contains(leaf) {
        return Ok(());
    }
    let mut search =
        Search { intermediates, anchors, purpose, now, algorithms, candidates: 0, comparisons: 0 };
    let distrusted = |cause: Refusal| leaf.refusal(cause.kind, format!("is not trusted: {}", cause.message));
    search.extend(&[], leaf).map_err(distrusted)
}

/// A depth-first search. Chains begin with the leaf.
struct Search<'a> {
    intermediates: &'a Pool,
    anchors: &'a Pool,
    purpose: Purpose,
    now: i64,
    algorithms: &'a Algorithms,
    candidates: usize,
    comparisons: usize,
}

impl<'a> Search<'a> {
    /// Completes the chain of `below` and `last`. Errors: the fault of the likeliest issuer.
    fn extend(&mut self, below: &[&'a Certificate], last: &'a Certificate) -> Result<(), Refusal> {
        let chain = [below, &[last]].concat();
        let anchors = self.anchors.issuers_of(last).into_iter().map(|issuer| (issuer, true));
        let intermediates = self.intermediates.issuers_of(last).into_iter().map(|issuer| (issuer, false));
        let mut refusals = Vec::new();
        for (issuer, is_anchor) in anchors.chain(intermediates) {
            self.candidates += 1;
            if self.candidates > MAX_CANDIDATES {
                let message = format!("there is no valid chain within {MAX_CANDIDATES} signature checks");
                return Err(Refusal { kind: UnknownIssuer, message });
            }
            if chain.iter().any(|used| is_same_entity(used, issuer)) {
                continue;
            }
            match self.check_signature(last, issuer).and_then(|()| self.follow(&chain, issuer, is_anchor)) {
                Ok(()) => return Ok(()),
                Err(refusal) => refusals.push(refusal),
            }
        }
        let unknown = || Refusal {
            kind: UnknownIssuer,
            message: format!("the issuer {} is an unknown CA", last.issuer),
        };
        Err(refusals.into_iter().min_by_key(|refusal| refusal.kind == BadSignature).unwrap_or_else(unknown))
    }

    fn check_signature(&self, signed: &Certificate, issuer: &Certificate) -> Result<(), Refusal> {
        let fault = match signed.signature.is_by(&issuer.key, self.algorithms) {
            Some(true) => return Ok(()),
            Some(false) => format!("was not signed by {issuer}, or that key is too weak"),
            None => "is signed with an insecure or unknown algorithm, such as SHA-1".to_owned(),
        };
        Err(signed.refusal(BadSignature, fault))
    }

    /// Goes on with `issuer`, which has signed the end of `chain`.
    fn follow(
        &mut self,
        chain: &[&'a Certificate],
        issuer: &'a Certificate,
        is_anchor: bool,
    ) -> Result<(), Refusal> {
        check_authority(issuer, is_anchor, chain.len() - 1)?;
        issuer.check(self.purpose, self.now)?;
        if !is_anchor {
            return self.extend(chain, issuer);
        }
        // These take longer, so they wait until a trust anchor vouches for the chain.
        check_policies(chain)?;
        let cas = chain.iter().copied().chain([issuer]);
        cas.enumerate().try_for_each(|(at, ca)| self.check_names(&chain[..at], ca))
    }

    fn check_names(&mut self, below: &[&Certificate], ca: &Certificate) -> Result<(), Refusal> {
        let Some(constraints) = &ca.extensions.name_constraints else { return Ok(()) };
        for names in below.iter().map(|certificate| certificate.alt_names()) {
            self.comparisons =
                self.comparisons.saturating_add(names.count().saturating_mul(constraints.count()));
            if self.comparisons > MAX_COMPARISONS {
                return Err(ca.refusal(UnknownIssuer, "has too many name constraints for this many names"));
            }
            if let Some(name) = constraints.violation(names) {
                let fault = format!("has name constraints that do not allow '{}'", name.escape_debug());
                return Err(ca.refusal(UnknownIssuer, fault));
            }
        }
        Ok(())
    }
}

/// Checks that `issuer` may sign certificates, with that many intermediate CAs below it.
fn check_authority(issuer: &Certificate, is_anchor: bool, intermediates: usize) -> Result<(), Refusal> {
    let extensions = &issuer.extensions;
    // Go takes every old anchor for a CA, so that a pinned client could certify any user.
    let is_ca = extensions.is_ca || is_anchor && issuer.predates_extensions && issuer.is_self_issued();
    let fault = if !is_ca {
        "is not a CA (it lacks CA:TRUE)"
    } else if extensions.lacks_cert_sign {
        "lacks the key usage keyCertSign"
    } else if extensions.path_length.is_some_and(|limit| intermediates > limit as usize) {
        "has more intermediate CAs below it than its path length allows"
    } else {
        return Ok(());
    };
    Err(issuer.refusal(UnknownIssuer, fault))
}

/// `chain` ends below the trust anchor.
fn check_policies(chain: &[&Certificate]) -> Result<(), Refusal> {
    let mut path = PolicyPath::at_anchor();
    for ca in chain[1..].iter().rev() {
        let next = path.through(&ca.extensions.policies, ca.is_self_issued());
        path = next.ok_or_else(|| ca.refusal(UnknownIssuer, "maps a policy from or to anyPolicy"))?;
    }
    match path.admits(&chain[0].extensions.policies) {
        true => Ok(()),
        false => Err(Refusal {
            kind: UnknownIssuer,
            message: "it lacks a policy that its chain requires".to_owned(),
        }),
    }
}

/// CAs that sign each other would lead the search in a circle.
fn is_same_entity(one: &Certificate, other: &Certificate) -> bool {
    one.subject.der == other.subject.der
        && one.key.der == other.key.der
        && one.alt_names() == other.alt_names()
}
