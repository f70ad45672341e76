// Package boltfile implements dbfile.File on bbolt, in etcd's on-disk format. It uses the bucket names, but does not
// interpret the records. It adds four things to bbolt:
//   - Validation. bbolt trusts its pages, and crashes on a corrupt page. So the pages are checked before a database
//     is opened (open.go, header.go, walk.go, pages.go). That one pass over the file also yields the records for the
//     index and the list of free pages (freelist.go).
//   - Checksums. Each commit that changes records stores the checksum of every bucket, and a digest of those checksums,
//     called the seal (seal.go, write.go). Reads, copies and the periodic scrub are compared with what was written
//     (checkedread.go, checkedcopy.go, scrub.go). The first corruption ends all use of the database, and so does a read
//     that keeps failing (damage.go, faults.go). The error carries evidence, by which a later open recognizes the same
//     corruption (locate.go, evidence.go).
//   - Shared, revocable read transactions, so that a stalled reader cannot pin pages or block a remap (view.go). A
//     snapshot reads such a transaction as a complete file (image.go), and a long scan reads ahead (readahead.go).
//   - Online replacement. A defragmented copy or a received snapshot is renamed over the database, while open views
//     finish on the old file (copy.go, install.go). The old file's disk space is then freed gradually (reclaim.go).
//
// Open opens a member's database. Inspect and Rewrite work on files that no member has open.
package boltfile
