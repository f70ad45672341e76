// Package storetest holds what the tests of the store's packages share: a naive store to compare with, generators of
// requests, and doubles. Only tests import it.
package storetest
