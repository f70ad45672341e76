// Package testpki makes ECDSA P-256 certificate authorities, certificates and revocation lists for tests.
//
//	ca := testpki.NewCA("root")
//	files, err := ca.Issue(testpki.Local("server")).Write(dir, ca)
//	config := ca.Issue(testpki.Spec{CN: "client"}).ClientConfig(ca)
//
// Only writing files returns an error. A Spec that cannot be encoded is a bug in the test and panics.
package testpki
