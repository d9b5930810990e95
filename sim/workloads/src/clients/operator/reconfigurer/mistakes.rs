//! Requests that must be refused, or that must change nothing.

use sim_check::membership::Change;

use super::Reconfigurer;

const MALFORMED: [&str; 8] = [
    "",
    "spare:2380",
    "http://spare",
    "ftp://spare:2380",
    "http://spare:2380/",
    "http://spare/path:2380",
    "http://spare:port",
    "http://two words:2380",
];

impl Reconfigurer {
    pub(super) fn draw_mistake(&mut self) -> Change {
        let (member, other) = (self.any_member(), self.any_member());
        let removed: Vec<u64> = self.model.removed().into_iter().chain([0, member ^ 1]).collect();
        let unknown = self.random.pick(&removed).copied().unwrap_or(0);
        let own = self.model.list()[&other].urls.clone();
        let mut urls = if self.random.coin() { self.spare_urls() } else { Vec::new() };
        let is_duplicate = self.random.below(3) != 0;
        if is_duplicate {
            urls.extend(self.random.pick(&own).cloned());
        } else if !urls.is_empty() || self.random.below(4) != 0 {
            urls.extend(self.random.pick(&MALFORMED).map(|url| (*url).to_owned()));
        }
        match self.random.below(10) {
            0..3 => Change::Add { urls, is_learner: self.random.coin() },
            3..6 if is_duplicate && member == other => Change::Update(member, own),
            3..6 => Change::Update(member, urls),
            6 => Change::Update(unknown, self.spare_urls()),
            7 => Change::Remove(unknown),
            8 => Change::Promote(unknown),
            _ => Change::MoveLeader(unknown),
        }
    }

    /// URLs of a host that does not exist. There are few, so that they and their ids collide.
    pub(super) fn spare_urls(&mut self) -> Vec<String> {
        let number = self.random.below(3);
        let schemes = &["https", "http"][usize::from(number > 0)..];
        schemes.iter().map(|scheme| format!("{scheme}://spare-{number}:2380")).collect()
    }
}
