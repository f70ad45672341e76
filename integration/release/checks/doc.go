// Package checks tests the scripts in .ci: that a release runs every test and campaign, on the program that it ships,
// what it may leave out, and which rows it runs again after a change. RELEASING.md explains the rows.
//
// The real scripts run in a scratch repository, with a stand-in for go that only notes each test command. So this shows
// that some row selects each test function. That none skips is checked by the rows themselves. Subtests are not
// examined.
package checks
