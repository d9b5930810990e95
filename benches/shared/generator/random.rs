//! Random names and settings.

use std::sync::LazyLock;

static WORDS: LazyLock<Vec<&str>> = LazyLock::new(|| {
    "account admin alert analytics api archive asset audience audit auth backend backup basket batch billing broker \
     bucket buffer cache campaign cart catalog channel checkout client cluster compress connection consumer content \
     coupon customer database deadline delivery device digest discovery dispatch document domain driver edge email \
     endpoint engine export feature feed filter flush forecast fraud frontend gateway graph grpc history host identity \
     idle image import index ingest interval inventory invoice issuer kafka ledger level limit listen locale log \
     loyalty max media metrics min mode model notify offer order origin partner payment policy pool port postgres \
     price primary profile proxy push query queue quota ranking rate redis refund region render replica report retry \
     review risk router sample scheduler schema search session shard shipping size socket stock storage stream sync \
     tax tenant thread timeout token topic trace upload upstream user vendor video wallet warehouse webhook window"
        .split(' ')
        .collect()
});
/// The characters of the suffixes that Kubernetes adds to names.
const SUFFIX_CHARACTERS: &[u8; 27] = b"bcdfghjklmnpqrstvwxz2456789";

/// The SplitMix64 generator.
pub struct Random(u64);

impl Random {
    /// Each `purpose` and `number` have a stream of their own.
    pub fn new(purpose: &str, number: u64) -> Random {
        Random(purpose.bytes().fold(0, |seed, byte| seed.wrapping_mul(131) ^ u64::from(byte))).fork(number)
    }

    pub fn fork(&self, number: u64) -> Random {
        Random(Random(self.0 ^ Random(number).draw()).draw())
    }

    pub fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub fn below(&mut self, bound: u64) -> u64 {
        self.draw() % bound
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize]
    }

    /// At most `most` items.
    pub fn several<T>(&mut self, most: u64, mut item: impl FnMut(&mut Random) -> T) -> Vec<T> {
        (0..self.below(most + 1)).map(|_| item(self)).collect()
    }

    /// Bytes that do not compress.
    pub fn bytes(&mut self, count: usize) -> Vec<u8> {
        let mut bytes = vec![0; count.next_multiple_of(8)];
        bytes.as_chunks_mut().0.fill_with(|| self.draw().to_le_bytes());
        bytes.truncate(count);
        bytes
    }

    pub fn hex(&mut self, count: usize) -> String {
        self.characters(b"0123456789abcdef", count)
    }

    pub fn suffix(&mut self, count: usize) -> String {
        self.characters(SUFFIX_CHARACTERS, count)
    }

    fn characters<const N: usize>(&mut self, alphabet: &[u8; N], count: usize) -> String {
        let mut text = self.bytes(count);
        text.iter_mut().for_each(|byte| *byte = alphabet[usize::from(*byte) % N]);
        String::from_utf8(text).expect("ASCII")
    }

    pub fn uid(&mut self) -> String {
        let mut uid = self.hex(36);
        for (at, fixed) in [(8, "-"), (13, "-4"), (18, "-"), (23, "-")] {
            uid.replace_range(at..at + fixed.len(), fixed);
        }
        uid
    }

    pub fn word(&mut self) -> &'static str {
        self.pick(&WORDS)
    }

    /// Two or three words.
    pub fn phrase(&mut self, separator: &str) -> String {
        [self.word(), self.word(), self.word()][self.below(2) as usize..].join(separator)
    }

    /// The value of a variable, flag or annotation.
    pub fn setting(&mut self) -> String {
        match self.below(9) {
            0 => self.below(5000).to_string(),
            1 => self.pick(&["true", "false"]).to_owned(),
            2 => format!("{}s", self.below(300)),
            3 => self.phrase("-"),
            4 => format!("/var/lib/{}", self.phrase("/")),
            5 => self.hex(32),
            6 => self.uid(),
            _ => format!(
                "https://{}.{}.svc:{}/{}",
                self.phrase("-"),
                self.word(),
                self.below(9000),
                self.word()
            ),
        }
    }
}
