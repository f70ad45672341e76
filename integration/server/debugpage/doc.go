// Package debugpage tests the debug pages of a running member. With -tags slow,compat, a headless Chromium opens them
// under load. Those tests are skipped, with a message, where there is no Chromium (.ci/full installs one).
//
// Environment:
//
//	TROUPE_SCREENSHOTS  a directory into which TestScreenshots makes the pictures in docs/screenshots anew, on Linux;
//	                    it needs -timeout=20m
package debugpage
