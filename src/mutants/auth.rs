//! Mutants of users and roles.

use super::Auth;

/// `GrantsNotRestored`: after a restore no role permits any key.
pub(super) fn clear_grants(auth: &mut Auth) {
    for name in auth.roles.keys().cloned().collect::<Vec<_>>() {
        let role = auth.roles.get_mut(&name).expect("it is listed");
        (role.reads, role.writes) = Default::default();
    }
}
