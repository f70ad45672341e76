// Package responses checks responses that are assembled while other clients write and compact. The differential test
// sends one request at a time and cannot see such faults.
package responses
