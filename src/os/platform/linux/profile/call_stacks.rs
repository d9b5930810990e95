//! Finds the callers in copies of stacks, and the names of functions, with the tables in the program and its libraries.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::ops::Range;
use std::time::Duration;

use framehop::{CacheNative, ExplicitModuleSectionInfo, UnwindRegsNative, UnwinderNative};
use object::{Object, ObjectSection, ObjectSegment};

use super::sampler::{Registers, Sample};
use crate::runtime::CpuProfile;

/// Callers that are followed.
const MAX_DEPTH: usize = 256;
/// Leads to the program also after its file was replaced.
const PROGRAM: &str = "/proc/self/exe";

/// The call stacks of a profile.
pub struct CallStacks {
    files: Vec<LoadedFile>,
    unwinder: UnwinderNative<Vec<u8>>,
    cache: CacheNative,
    /// How often each stack of addresses was seen.
    counts: BTreeMap<Vec<u64>, u64>,
}

/// The program or a library.
#[derive(Clone, Debug, PartialEq, Eq)]
struct LoadedFile {
    path: String,
    /// Where it is in memory.
    memory: Range<u64>,
}

impl CallStacks {
    /// Reads the tables of this process. Blocks.
    pub fn of_process() -> io::Result<CallStacks> {
        let program = fs::read_link(PROGRAM)?;
        let mut files = loaded_files(&fs::read_to_string("/proc/self/maps")?);
        let mut unwinder = UnwinderNative::new();
        for file in &mut files {
            if program.to_str() == Some(&file.path) {
                PROGRAM.clone_into(&mut file.path);
            }
            let module = file.read(|object, base| {
                let range = |name| {
                    let section = object.section_by_name(name)?;
                    Some(section.address()..section.address() + section.size())
                };
                let data = |name| Some(object.section_by_name(name)?.data().ok()?.to_vec());
                let tables = ExplicitModuleSectionInfo {
                    text_svma: range(".text"),
                    got_svma: range(".got"),
                    eh_frame_svma: range(".eh_frame"),
                    eh_frame: data(".eh_frame"),
                    eh_frame_hdr_svma: range(".eh_frame_hdr"),
                    eh_frame_hdr: data(".eh_frame_hdr"),
                    ..ExplicitModuleSectionInfo::default()
                };
                framehop::Module::new(file.path.clone(), file.memory.clone(), base, tables)
            });
            // Without tables, callers are found by the frame pointer.
            if let Some(module) = module {
                unwinder.add_module(module);
            }
        }
        Ok(CallStacks { files, unwinder, cache: CacheNative::new(), counts: BTreeMap::new() })
    }

    /// Counts a sample.
    pub fn add(&mut self, sample: &Sample) {
        let mut read = |address| sample.word(address).ok_or(());
        let (start, registers) = (sample.registers.instruction, registers(sample.registers));
        let mut frames = self.unwinder.iter_frames(start, registers, &mut self.cache, &mut read);
        let mut stack = Vec::new();
        while let Ok(Some(frame)) = frames.next()
            && stack.len() < MAX_DEPTH
        {
            stack.push(frame.address_for_lookup());
        }
        *self.counts.entry(stack).or_default() += 1;
    }

    /// All samples, with the names of the functions. Blocks.
    pub fn profile(self, interval: Duration) -> CpuProfile {
        let mut names: BTreeMap<u64, String> =
            self.counts.keys().flatten().map(|address| (*address, "?".to_owned())).collect();
        for file in &self.files {
            file.name_functions(&mut names);
        }
        let mut functions: Vec<String> = names.values().cloned().collect();
        functions.sort_unstable();
        functions.dedup();
        let index = |address: &u64| functions.binary_search(&names[address]).unwrap_or_default();
        let mut stacks: BTreeMap<Vec<usize>, u64> = BTreeMap::new();
        for (stack, count) in &self.counts {
            *stacks.entry(stack.iter().map(index).collect()).or_default() += count;
        }
        CpuProfile { interval, stacks: stacks.into_iter().collect(), functions }
    }
}

#[cfg(target_arch = "x86_64")]
fn registers(found: Registers) -> UnwindRegsNative {
    UnwindRegsNative::new(found.instruction, found.stack, found.frame)
}

#[cfg(target_arch = "aarch64")]
fn registers(found: Registers) -> UnwindRegsNative {
    UnwindRegsNative::new(found.link, found.stack, found.frame)
}

impl LoadedFile {
    /// Passes on the file and the address in memory that is 0 in its tables. `None` if it cannot be read.
    fn read<T>(&self, receive: impl FnOnce(&object::File<'_>, u64) -> T) -> Option<T> {
        let data = fs::read(&self.path).ok()?;
        let object = object::File::parse(&*data).ok()?;
        let first = object.segments().map(|segment| segment.address()).min()?;
        // Segments begin in the middle of a page.
        let base = self.memory.start.checked_sub(first - first % 4096)?;
        Some(receive(&object, base))
    }

    /// Names the functions at addresses in this file.
    fn name_functions(&self, names: &mut BTreeMap<u64, String>) {
        let unknown = format!("[{}]", self.path.rsplit('/').next().unwrap_or_default());
        let mut names: Vec<(&u64, &mut String)> = names.range_mut(self.memory.clone()).collect();
        names.iter_mut().for_each(|(_, name)| name.clone_from(&unknown));
        self.read(|object, base| {
            let symbols = object.symbol_map();
            for (address, name) in names {
                if let Some(symbol) = symbols.containing(*address - base) {
                    *name = format!("{:#}", rustc_demangle::demangle(symbol.name()));
                }
            }
        });
    }
}

/// The files in `/proc/self/maps` that have code.
fn loaded_files(maps: &str) -> Vec<LoadedFile> {
    let mut files: Vec<(LoadedFile, bool)> = Vec::new();
    for line in maps.lines() {
        // Range, permissions, offset, device and inode are before the path, which may have spaces.
        let Some(path) = line.find('/').map(|start| &line[start..]) else { continue };
        let mut fields = line.split_whitespace();
        let range = fields.next().and_then(|range| range.split_once('-'));
        let Some((start, end)) = range else { continue };
        let address = |text| u64::from_str_radix(text, 16);
        let (Ok(start), Ok(end)) = (address(start), address(end)) else { continue };
        let has_code = fields.next().is_some_and(|permissions| permissions.contains('x'));
        match files.last_mut().filter(|(last, _)| last.path == path) {
            Some((last, has_had_code)) => {
                last.memory.end = end;
                *has_had_code |= has_code;
            }
            None => files.push((LoadedFile { path: path.to_owned(), memory: start..end }, has_code)),
        }
    }
    files.into_iter().filter_map(|(file, has_code)| has_code.then_some(file)).collect()
}
