// Package checks tests the scripts in .ci: that a release runs every test, on the program that it ships, and which rows
// it runs again after a change.
//
// The real scripts run in a scratch repository, with a stand-in for go that only notes each test command. So this shows
// that some row selects each test function. That none skips is checked by the rows themselves. Subtests are not
// examined.
package checks
