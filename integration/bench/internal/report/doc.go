// Package report describes figures and their targets, and writes tables into the manual.
package report
