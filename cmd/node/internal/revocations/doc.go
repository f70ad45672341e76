// Package revocations merges the members' revocation lists into the records that raft replicates.
//
// A record names one list, and has some of the serial numbers that the list revokes. A certificate is revoked while any
// record has its serial number. Each member compares the records with its own lists, and proposes the changes that Plan
// returns. Applying a change only adds and deletes records, so two changes that race can at worst keep a revocation for
// a little longer. The next Plan then corrects that.
//
// The package is pure. Package certs parses the lists, checks their signatures, and matches certificates.
package revocations
