// Package revocations merges the members' certificate revocation lists (CRLs) into a set of records that raft
// replicates.
//
// A record identifies one list, and contains some of the serial numbers that the list revokes. A certificate is revoked
// as long as any record contains its serial number. Each member compares the records with its own lists, and proposes
// the changes that Plan returns. A change only adds and deletes whole records. So if the changes of two members race,
// at worst a revocation stays in effect a little longer, until the next call of Plan corrects it.
//
// The package does no I/O. Package certs parses the lists, checks their signatures, and matches certificates against
// them.
package revocations
