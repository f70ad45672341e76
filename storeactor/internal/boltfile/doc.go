// Package boltfile implements dbfile.File on bbolt, in etcd's on-disk format. It knows the bucket names, but not what
// the records mean. It adds four things to bbolt:
//
//   - Validation. bbolt trusts its pages and crashes on a damaged one, so they are checked before a database is opened
//     (open.go, header.go, walk.go, pages.go). That one pass over the file also yields the records for the index and
//     the list of free pages (freelist.go).
//   - Checksums. Each commit stores the sum of every bucket (seal.go, write.go). Reads, copies and a scrub are
//     compared with what was written (checkedread.go, checkedcopy.go, scrub.go), and the first damage ends all use of
//     the database, as does a read that keeps failing (damage.go, faults.go). The evidence of a finding lets a later
//     open recognize the same damage (locate.go, evidence.go).
//   - Shared, revocable read transactions, so that a stalled reader cannot pin pages or block a remap (view.go).
//     A snapshot reads one as a complete file (image.go), and a long scan reads ahead (readahead.go).
//   - Online replacement. A defragmented copy or a received snapshot is renamed over the database while open views
//     finish on the old one (copy.go, install.go), whose disk space is then freed gradually (reclaim.go).
//
// Open opens a member's database. Inspect and Rewrite work on files that no member has open.
package boltfile
