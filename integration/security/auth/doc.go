// Package auth tests authentication and permissions on real processes, mostly with one member.
//
// A new RPC or HTTP route fails TestMatrix_IsComplete until cases_test.go or pages_test.go says who may call it. With
// -tags slow,compat, the matrix test calls each as six kinds of caller and compares the responses with etcd's. Use -v
// to print the table. With TROUPE_TEST_BINARY set to etcd, the tests of behaviour that both servers share run against
// etcd.
package auth
