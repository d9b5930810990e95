//! Certificate policies (RFC 5280, section 6.1). etcd asks for no particular policy, so they matter only where a
//! certificate requires an explicit one, and only the deepest level of the RFC's policy tree is needed.

use std::collections::BTreeSet;

use super::decode::Identifier;

/// anyPolicy, 2.5.29.32.0.
const ANY: &[u8] = &[0x55, 29, 32, 0];

/// What one certificate says about policies. Each number counts the certificates until a rule takes effect.
#[derive(Debug, Default)]
pub struct Policies {
    pub asserted: BTreeSet<Identifier>,
    /// From a policy of the issuer to one of the subject.
    pub mappings: Vec<(Identifier, Identifier)>,
    pub require_explicit: Option<u32>,
    pub inhibit_mapping: Option<u32>,
    pub inhibit_any: Option<u32>,
}

/// The state on the way from the trust anchor, whose own policies do not count, down to the leaf.
pub struct PolicyPath<'a> {
    /// The policies that the next certificate may continue. `None` below a certificate without any.
    expected: Option<BTreeSet<&'a [u8]>>,
    require_explicit: u32,
    inhibit_mapping: u32,
    inhibit_any: u32,
}

impl<'a> PolicyPath<'a> {
    pub fn at_anchor() -> Self {
        let never = u32::MAX;
        PolicyPath {
            expected: Some([ANY].into()),
            require_explicit: never,
            inhibit_mapping: never,
            inhibit_any: never,
        }
    }

    /// Passes an intermediate CA. `None` if it maps from or to anyPolicy.
    pub fn through(mut self, ca: &'a Policies, is_self_issued: bool) -> Option<Self> {
        self.expected = match self.continued_by(ca, is_self_issued) {
            Some(valid) => Some(self.mapped(&valid, ca)?),
            None => None,
        };
        let next = |left: u32, own: Option<u32>| {
            left.saturating_sub((!is_self_issued).into()).min(own.unwrap_or(u32::MAX))
        };
        self.require_explicit = next(self.require_explicit, ca.require_explicit);
        self.inhibit_mapping = next(self.inhibit_mapping, ca.inhibit_mapping);
        self.inhibit_any = next(self.inhibit_any, ca.inhibit_any);
        Some(self)
    }

    /// Whether the path may end with this certificate.
    pub fn admits(&self, leaf: &'a Policies) -> bool {
        let is_required = self.require_explicit <= 1 || leaf.require_explicit == Some(0);
        !is_required || self.continued_by(leaf, false).is_some_and(|valid| !valid.is_empty())
    }

    fn continued_by(&self, next: &'a Policies, is_self_issued_ca: bool) -> Option<BTreeSet<&'a [u8]>> {
        let expected = self.expected.as_ref().filter(|_| !next.asserted.is_empty())?;
        let named = next.asserted.iter().map(Vec::as_slice).filter(|policy| *policy != ANY);
        let mut valid: BTreeSet<_> = named.filter(|policy| includes(expected, policy)).collect();
        if next.asserted.contains(ANY) && (self.inhibit_any > 0 || is_self_issued_ca) {
            valid.extend(expected);
        }
        Some(valid)
    }

    fn mapped(&self, valid: &BTreeSet<&'a [u8]>, ca: &'a Policies) -> Option<BTreeSet<&'a [u8]>> {
        let replaced: BTreeSet<_> = ca.mappings.iter().map(|(from, _)| from.as_slice()).collect();
        let mut expected = valid - &replaced;
        for (from, to) in ca.mappings.iter().filter(|_| self.inhibit_mapping > 0) {
            if from == ANY || to == ANY {
                return None;
            }
            expected.extend(includes(valid, from).then_some(to.as_slice()));
        }
        Some(expected)
    }
}

fn includes(policies: &BTreeSet<&[u8]>, policy: &[u8]) -> bool {
    policies.contains(policy) || policies.contains(ANY)
}
