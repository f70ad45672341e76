// Package auth tests authentication and permissions on real processes, mostly with one member.
//
// The matrix test discovers every RPC and HTTP route, calls each as six kinds of caller and compares the responses with
// etcd's. A new RPC or route fails it until cases_test.go or pages_test.go says who may call it. Use -v to print the
// table. With TROUPE_TEST_BINARY set to etcd, the tests of behaviour that both servers share run against etcd.
package auth
