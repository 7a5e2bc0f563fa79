//! Reads the entries of a tar archive in the dialects that GNU tar reads. The library's reader expands holes, and
//! knows neither sparse files in pax form nor volume labels.

use std::collections::BTreeMap;
use std::io::{self, Read, Take};

use tar::Header;

use super::archive::{ENTRY_BYTES_MAX, TAR_BLOCK_BYTES};
use super::dumpdir::{DUMPED_DIRECTORY, first_missing};
use super::handle::{Attributes, PERMISSION_BITS};
use super::pax::{Pax, continued};
use super::sparse::DataMap;
use super::tar_header::{fill, invalid, is_header, number, truncated, until_nul};

const END_BLOCK: [u8; TAR_BLOCK_BYTES] = [0; TAR_BLOCK_BYTES];
const VOLUME_LABEL: u8 = b'V';
const CONTINUED_FILE: u8 = b'M';
const SOLARIS_PAX: u8 = b'X';

pub(super) struct Member {
    pub(super) header: Header,
    pub(super) name: Vec<u8>,
    pub(super) link: Vec<u8>,
    pub(super) attributes: Attributes,
    pub(super) acl_texts: BTreeMap<&'static str, String>,
    pub(super) root_ids: Option<(u32, u32)>,
    /// First file that an incremental archive lists in this directory, but does not contain.
    pub(super) missing_file: Option<Vec<u8>>,
    /// Includes the holes.
    pub(super) size: u64,
    pub(super) map: DataMap,
}

pub(super) struct TarReader<R> {
    /// Limited to the data of the current entry.
    input: Take<R>,
    padding: u64,
    global: Pax,
    has_started: bool,
}

impl<R: Read> TarReader<R> {
    pub(super) fn new(input: R) -> Self {
        Self { input: input.take(0), padding: 0, global: Pax::default(), has_started: false }
    }

    pub(super) fn read_data(&mut self, buffer: &mut [u8]) -> io::Result<()> {
        fill(&mut self.input, buffer)
    }

    pub(super) fn next_member(&mut self) -> io::Result<Option<Member>> {
        let mut pax = None;
        let mut name = None;
        let mut link = None;
        while let Some(header) = self.next_header()? {
            let kind = header.entry_type();
            if kind.is_pax_local_extensions() || kind.as_byte() == SOLARIS_PAX {
                pax = Some(Pax::parse(&self.extension()?)?);
            } else if kind.is_pax_global_extensions() {
                self.global = Pax::parse(&self.extension()?)?;
            } else if kind.is_gnu_longname() {
                name = Some(until_nul(&self.extension()?).to_vec());
            } else if kind.is_gnu_longlink() {
                link = Some(until_nul(&self.extension()?).to_vec());
            } else if kind.as_byte() == CONTINUED_FILE {
                return Err(continued());
            } else if kind.as_byte() != VOLUME_LABEL {
                let mut pax = pax.unwrap_or_default();
                pax.path = pax.path.or(name);
                pax.link = pax.link.or(link);
                return self.member(header, pax).map(Some);
            }
        }
        if pax.is_some() || name.is_some() || link.is_some() { Err(truncated()) } else { Ok(None) }
    }

    /// Reads the input behind the archive, and returns whether it has more than zeros.
    pub(super) fn finish(self) -> io::Result<bool> {
        let mut bytes = io::BufReader::new(self.input.into_inner()).bytes();
        bytes.try_fold(false, |has_data, byte| Ok(byte? != 0 || has_data))
    }

    fn next_header(&mut self) -> io::Result<Option<Header>> {
        self.input.set_limit(self.input.limit().saturating_add(self.padding));
        io::copy(&mut self.input, &mut io::sink())?;
        let mut header = Header::new_old();
        let block = header.as_mut_bytes();
        fill(self.input.get_mut(), block)?;
        if *block == END_BLOCK {
            fill(self.input.get_mut(), block)?;
            return if *block == END_BLOCK { Ok(None) } else { Err(invalid("header")) };
        }
        if !is_header(block) {
            return Err(if self.has_started {
                invalid("header")
            } else {
                io::Error::other("the input is not a tar archive")
            });
        }
        self.has_started = true;
        self.expect_data(number(&header.as_old().size)?);
        Ok(Some(header))
    }

    fn expect_data(&mut self, size: u64) {
        self.input.set_limit(size);
        self.padding = size.wrapping_neg() % TAR_BLOCK_BYTES as u64;
    }

    fn extension(&mut self) -> io::Result<Vec<u8>> {
        let size = usize::try_from(self.input.limit()).ok().filter(|size| *size <= ENTRY_BYTES_MAX);
        let mut data =
            vec![0; size.ok_or_else(|| io::Error::other("a header of the archive is too large"))?];
        self.read_data(&mut data)?;
        Ok(data)
    }

    fn member(&mut self, header: Header, mut pax: Pax) -> io::Result<Member> {
        if header.entry_type().is_dir() {
            self.expect_data(0);
        } else if let Some(size) = pax.size.or(header.entry_type().is_hard_link().then_some(0)) {
            self.expect_data(size);
        }
        let (size, map) = self.layout(&header, &mut pax)?;
        if header.entry_type().as_byte() == DUMPED_DIRECTORY {
            pax.missing_file = first_missing(io::BufReader::new(&mut self.input))?;
        }
        let fields = header.as_old();
        let uid = pax.uid.or(self.global.uid).map_or_else(|| number(&fields.uid), Ok)?;
        let gid = pax.gid.or(self.global.gid).map_or_else(|| number(&fields.gid), Ok)?;
        Ok(Member {
            name: pax.sparse_name.or(pax.path).unwrap_or_else(|| header.path_bytes().into()),
            link: pax.link.unwrap_or_else(|| until_nul(&fields.linkname).into()),
            attributes: Attributes {
                owner: (uid, gid),
                mode: number::<u32>(&fields.mode)? & PERMISSION_BITS,
                modified: pax
                    .modified
                    .or(self.global.modified)
                    .unwrap_or((number(&fields.mtime)?, 0)),
                extended: Vec::from_iter(pax.extended),
            },
            acl_texts: pax.acl_texts,
            root_ids: pax.root_ids,
            missing_file: pax.missing_file,
            size,
            map,
            header,
        })
    }

    /// Returns the size of the file, and where the data of the entry belongs.
    fn layout(&mut self, header: &Header, pax: &mut Pax) -> io::Result<(u64, DataMap)> {
        let mut map = std::mem::take(&mut pax.sparse_map);
        if header.entry_type().is_gnu_sparse() {
            let fields = header.as_gnu().ok_or_else(|| invalid("sparse map"))?;
            pax.sparse_size = Some(number(&fields.realsize)?);
            map = DataMap::read_gnu(fields, self.input.get_mut())?;
        } else if pax.sparse_version == 1 {
            map = DataMap::read_lines(&mut self.input)?;
        } else if pax.sparse_size.is_none() && map.0.is_empty() {
            map.push(0, self.input.limit())?;
        }
        let size = pax.sparse_size.unwrap_or(map.end());
        if map.end() > size || map.data_bytes() != self.input.limit() {
            return Err(invalid("sparse map"));
        }
        Ok((size, map))
    }
}
