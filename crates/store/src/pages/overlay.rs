//! The overlay: page images above the base, and older images that readers still need.
//!
//! Each page has a *chain* of entries in ascending order of their versions. A reader uses the
//! newest entry at or below its version. If there is no such entry, the reader uses the base.
//!
//! One entry of a chain may be a *mark* instead of an image. A reader that finds the mark uses the
//! base. A checkpoint leaves a mark when it copies a page into the base while an older reader still
//! needs an older image. Without the mark, newer readers would find that older image.
//!
//! *Invariant*: versions ascend in a chain. A chain has at most one mark, which is never the first
//! entry. An image that a snapshot still uses is never dropped.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use super::page::{Image, PageNo};
use super::recent::PageVersions;

/// Hasher for page numbers. They are small and dense, so one multiplication spreads them well.
#[derive(Default)]
pub(crate) struct PageNoHasher(u64);

impl Hasher for PageNoHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u32(u32::from(*byte));
        }
    }

    fn write_u32(&mut self, number: u32) {
        self.0 = (self.0 ^ u64::from(number)).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    }
}

pub(crate) type PageMap<T> = HashMap<PageNo, T, BuildHasherDefault<PageNoHasher>>;

/// Entries of a page by version: an image, or `None` as the mark.
type Chain = Vec<(u64, Option<Image>)>;

#[derive(Default)]
pub(crate) struct Overlay {
    chains: PageMap<Chain>,
    base_version: u64,
    held: ImageCount,
    /// Number of images at or below the base's version, counted at the last checkpoint.
    below_base: ImageCount,
    page_versions: PageVersions,
}

/// Number of images in memory and in files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ImageCount {
    pub heap: usize,
    pub spilled: usize,
}

impl ImageCount {
    fn of(entries: &[(u64, Option<Image>)]) -> ImageCount {
        let mut held = ImageCount::default();
        entries.iter().filter_map(|(_, image)| image.as_ref()).for_each(|image| held.add(image));
        held
    }

    fn add(&mut self, image: &Image) {
        if image.body.is_spilled() {
            self.spilled += 1;
        } else {
            self.heap += 1;
        }
    }

    fn sum(&mut self, more: ImageCount) {
        self.heap += more.heap;
        self.spilled += more.spilled;
    }

    fn sub(&mut self, less: ImageCount) {
        self.heap -= less.heap;
        self.spilled -= less.spilled;
    }

    pub(crate) fn total(self) -> usize {
        self.heap + self.spilled
    }
}

impl Overlay {
    /// Creates an empty overlay above a base at `base_version`.
    pub(crate) fn new(base_version: u64) -> Overlay {
        Overlay {
            base_version,
            page_versions: PageVersions::new(base_version),
            ..Overlay::default()
        }
    }

    pub(crate) fn held(&self) -> ImageCount {
        self.held
    }

    /// Frees the memory of the map if no image is left. Returns true in that case.
    pub(crate) fn free_unused(&mut self) -> bool {
        if self.chains.is_empty() {
            self.chains = PageMap::default();
        }
        self.chains.is_empty()
    }

    /// Returns the number of images that are kept only for readers of versions older than the base.
    pub(crate) fn len_below_base(&self) -> usize {
        self.below_base.total()
    }

    /// Returns the number of images that are newer than the base: `held` minus `below_base`. The
    /// result may be too low until the next checkpoint. The reason is that `push` can drop an old
    /// image, which lowers `held` at once, while only a checkpoint updates `below_base`.
    pub(crate) fn above_base(&self) -> ImageCount {
        let (all, below) = (self.held, self.below_base);
        let spilled = all.spilled.saturating_sub(below.spilled);
        ImageCount { heap: all.heap.saturating_sub(below.heap), spilled }
    }

    /// Returns the image of `page` for a snapshot at `version`, or `None` if the base has the page.
    pub(crate) fn find(&self, page: PageNo, version: u64) -> Option<&Image> {
        let chain = self.chains.get(&page)?;
        newest(chain, version)?.1.as_ref()
    }

    /// Adds the newest image of a page and drops images that no reader needs. For each version in
    /// `keep` (ascending), the newest image at or below that version stays. All images above the
    /// last version in `keep` stay, too.
    pub(crate) fn push(&mut self, page: PageNo, version: u64, image: Image, keep: &[u64]) {
        self.held.add(&image);
        // Capacity 1 saves memory in large transactions, because most pages have only one image.
        let chain = self.chains.entry(page).or_insert_with(|| Vec::with_capacity(1));
        debug_assert!(chain.last().is_none_or(|(last, _)| *last < version));
        // Only the first `prefix` entries, at or below the last version in `keep`, can be dropped.
        // The newest of them always stays, so a single entry needs no pruning.
        let prefix = keep.last().map_or(0, |last| chain.partition_point(|(at, _)| at <= last));
        if prefix > 1 {
            self.held.sub(prune(chain, prefix, keep));
        }
        chain.push((version, Some(image)));
    }

    /// True when one of the readers at `versions` uses the base's content of `page`.
    pub(crate) fn is_base_read(&self, page: PageNo, versions: &[u64]) -> bool {
        versions.iter().any(|version| self.find(page, *version).is_none())
    }

    /// Keeps the base's content of `page` as an image, before a checkpoint replaces it.
    pub(crate) fn preserve(&mut self, page: PageNo, image: Image) {
        self.held.add(&image);
        let chain = self.chains.entry(page).or_default();
        match chain.iter_mut().find(|(_, image)| image.is_none()) {
            Some((_, mark)) => *mark = Some(image),
            None => chain.insert(0, (0, Some(image))),
        }
    }

    /// Drops the images of `page` above `version`.
    pub(crate) fn rewind(&mut self, page: PageNo, version: u64) {
        if let Some(chain) = self.chains.get_mut(&page) {
            let kept = chain.partition_point(|(at, _)| *at <= version);
            // No mark is dropped: `version` is the applied version, and marks are never above it.
            self.held.sub(ImageCount::of(&chain[kept..]));
            chain.truncate(kept);
            if chain.is_empty() {
                self.chains.remove(&page);
            }
        }
    }

    /// Returns the newest image at or below `target` of each page that changed after the base.
    pub(crate) fn newest_up_to(&self, target: u64) -> Vec<(PageNo, Image)> {
        let mut pages: Vec<(PageNo, Image)> = self
            .chains
            .iter()
            .filter_map(|(page, chain)| match newest(chain, target)? {
                (at, Some(image)) if *at > self.base_version => Some((*page, image.clone())),
                _ => None,
            })
            .collect();
        pages.sort_unstable_by_key(|(page, _)| *page);
        pages
    }

    /// Records that the base is now at `version` with `page_count` pages. Drops the images that the
    /// base contains, except those that readers at the versions in `keep` (ascending) still need.
    pub(crate) fn advance_base(&mut self, version: u64, page_count: u32, keep: &[u64]) {
        let before = std::mem::replace(&mut self.base_version, version);
        let older = &keep[..keep.partition_point(|k| *k < version)];
        let (mut held, mut below) = (ImageCount::default(), ImageCount::default());
        self.chains.retain(|page, chain| {
            let mut prefix = chain.partition_point(|(at, _)| *at <= version);
            let written = prefix.checked_sub(1).filter(|last| chain[*last].0 > before);
            written.inspect(|last| self.page_versions.record(*page, chain[*last].0));
            if written.is_some() || *page > page_count {
                // The checkpoint has overwritten or cut off this page, so an old mark is wrong now.
                // Readers that need the former content have already got an image from `preserve`.
                let former = chain.iter().position(|(_, image)| image.is_none());
                if let Some(mark) = former {
                    chain.remove(mark);
                    prefix -= 1;
                }
            }
            if written.is_some() && *page <= page_count {
                chain[prefix - 1].1 = None;
            }
            prune(chain, prefix, older);
            held.sum(ImageCount::of(chain));
            below.sum(ImageCount::of(&chain[..chain.partition_point(|(at, _)| *at <= version)]));
            !chain.is_empty()
        });
        if self.chains.capacity() > 4 * self.chains.len().max(1024) {
            self.chains.shrink_to_fit();
        }
        (self.held, self.below_base) = (held, below);
        self.page_versions.make_room(version);
    }

    /// True if it is known that `page` has not changed after `version`.
    pub(crate) fn is_unchanged(&self, page: PageNo, version: u64) -> bool {
        let last = self.chains.get(&page).and_then(|chain| chain.last());
        last.is_none_or(|(at, _)| *at <= version) && self.page_versions.is_unchanged(page, version)
    }

    /// Returns the pages that changed after `version`, in no order and maybe twice. `None` if that
    /// is not known.
    pub(crate) fn changed_since(&self, version: u64) -> Option<Vec<PageNo>> {
        let is_later = |chain: &Chain| chain.last().is_some_and(|(at, _)| *at > version);
        let above = self.chains.iter().filter(|(_, chain)| is_later(chain));
        Some(self.page_versions.after(version)?.chain(above.map(|(page, _)| *page)).collect())
    }
}

fn newest(chain: &Chain, version: u64) -> Option<&(u64, Option<Image>)> {
    chain.get(chain.partition_point(|(at, _)| *at <= version).checked_sub(1)?)
}

/// Among the first `prefix` entries, keeps only the mark and, for each version in `keep`, the
/// newest entry at or below that version. A mark that is then the first entry is dropped too,
/// because readers use the base anyway when they find no entry. Returns the number of dropped
/// images.
fn prune(chain: &mut Chain, prefix: usize, keep: &[u64]) -> ImageCount {
    let mut before = ImageCount::of(chain);
    let mut needed: Vec<bool> = chain[..prefix].iter().map(|(_, image)| image.is_none()).collect();
    for version in keep {
        let at = chain.partition_point(|(v, _)| v <= version).min(prefix);
        if let Some(slot) = at.checked_sub(1).and_then(|i| needed.get_mut(i)) {
            *slot = true;
        }
    }
    if needed.contains(&false) {
        let mut flags = needed.into_iter();
        chain.retain(|_| flags.next().unwrap_or(true));
    }
    if chain.first().is_some_and(|(_, image)| image.is_none()) {
        chain.remove(0);
    }
    before.sub(ImageCount::of(chain));
    before
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::page::PageBody;
    use super::super::spill::{HeapPage, SpillSpace};
    use super::*;
    use quire_fake_disk::FakeDisk;

    fn image(byte: u8) -> Image {
        let space = SpillSpace::new(Arc::new(FakeDisk::unrecorded()), Arc::default(), 0);
        Image { body: PageBody::Heap(HeapPage::new(&space, &[byte; 16])), hash: 0 }
    }

    fn seen(overlay: &Overlay, version: u64) -> Option<u8> {
        overlay.find(1, version).map(|image| {
            let mut byte = [0];
            image.body.read(0, &mut byte).unwrap();
            byte[0]
        })
    }

    #[test]
    fn each_reader_keeps_its_image_and_no_other_is_kept() {
        let mut overlay = Overlay::new(0);
        for version in 1..=100 {
            let keep = [10, version - 1].map(|v: u64| v.min(version - 1));
            overlay.push(1, version, image(version as u8), &keep);
        }
        assert_eq!((seen(&overlay, 10), seen(&overlay, 100)), (Some(10), Some(100)));
        assert_eq!(overlay.held().total(), 3);
    }

    #[test]
    fn versions_above_applied_are_all_kept_and_a_rewind_drops_them() {
        let mut overlay = Overlay::new(0);
        for version in 1..=5 {
            overlay.push(1, version, image(version as u8), &[2]);
        }
        assert_eq!(seen(&overlay, 4), Some(4));
        overlay.rewind(1, 2);
        assert_eq!((seen(&overlay, 5), overlay.held().total()), (Some(2), 1));
    }

    /// An image is kept for an old reader. Readers of newer versions must still get the page from
    /// the base.
    #[test]
    fn an_old_image_never_hides_the_page_in_the_base() {
        let mut overlay = Overlay::new(0);
        overlay.push(1, 3, image(3), &[3]);
        overlay.push(1, 8, image(8), &[3]);
        overlay.advance_base(8, 1, &[3, 8]);
        assert_eq!(
            (seen(&overlay, 3), seen(&overlay, 8), seen(&overlay, 9)),
            (Some(3), None, None)
        );
        overlay.push(1, 10, image(10), &[3, 8]);
        assert_eq!((seen(&overlay, 9), seen(&overlay, 10)), (None, Some(10)));
        assert_eq!((overlay.held().total(), overlay.len_below_base()), (2, 1));
        overlay.advance_base(9, 1, &[9]);
        assert_eq!((seen(&overlay, 10), overlay.held().total()), (Some(10), 1));
    }

    #[test]
    fn what_the_base_has_is_preserved_for_readers_below_the_checkpoint() {
        let mut overlay = Overlay::new(4);
        overlay.push(1, 6, image(6), &[5]);
        assert!(overlay.is_base_read(1, &[5]));
        overlay.preserve(1, image(4));
        overlay.advance_base(6, 1, &[5]);
        assert_eq!((seen(&overlay, 5), seen(&overlay, 6)), (Some(4), None));
    }
    /// Before a checkpoint overwrites a page of the base, the page is saved for the readers that
    /// use it. Here the base is at version 10, and readers are at versions 7 and 10. Both must get
    /// the saved page, and not the changing base.
    #[test]
    fn the_base_is_preserved_for_readers_on_both_sides_of_it() {
        let mut overlay = Overlay::new(4);
        overlay.advance_base(10, 1, &[7, 10]);
        overlay.push(1, 15, image(15), &[7, 10]);
        assert!(overlay.is_base_read(1, &[10]));
        overlay.preserve(1, image(10));
        let all = |overlay: &Overlay| [5, 7, 10, 13].map(|version| seen(overlay, version));
        assert_eq!(all(&overlay), [Some(10); 4]);
        overlay.advance_base(20, 1, &[5, 7, 10, 13]);
        assert_eq!(all(&overlay), [Some(10); 4]);
        overlay.advance_base(21, 1, &[21]);
        assert_eq!(overlay.held().total(), 0);
    }

    /// The image of version 3 is kept for its reader. Once the base is at version 12, the reader of
    /// version 8 must still get the base's page.
    #[test]
    fn an_old_image_does_not_hide_the_base_after_it_has_moved_on() {
        let mut overlay = Overlay::new(0);
        overlay.push(1, 3, image(3), &[3]);
        overlay.push(1, 7, image(7), &[3, 6]);
        overlay.advance_base(8, 1, &[3, 8]);
        overlay.advance_base(12, 1, &[3, 8, 12]);
        assert_eq!([3, 8, 12].map(|version| seen(&overlay, version)), [Some(3), None, None]);
        overlay.push(1, 14, image(14), &[3, 8, 12]);
        assert!(overlay.is_base_read(1, &[3, 8, 12]));
        overlay.preserve(1, image(7));
        overlay.advance_base(15, 1, &[3, 8, 15]);
        let all = |overlay: &Overlay| [3, 8, 12, 15].map(|version| seen(overlay, version));
        assert_eq!(all(&overlay), [Some(3), Some(7), Some(7), None]);
        assert_eq!((overlay.held().total(), overlay.len_below_base()), (2, 2));
    }

    #[test]
    fn a_page_that_was_cut_off_is_not_the_bases() {
        let mut overlay = Overlay::new(0);
        overlay.push(9, 3, image(3), &[0]);
        overlay.advance_base(5, 4, &[3, 5]);
        assert_eq!(
            overlay.find(9, 3).map(|image| {
                let mut byte = [0];
                image.body.read(0, &mut byte).unwrap();
                byte[0]
            }),
            Some(3)
        );
        overlay.advance_base(6, 4, &[6]);
        assert_eq!(overlay.held().total(), 0);
    }
}
