// Package manual reads Markdown pages for the tests that follow the manual. Its own tests start no process. They check
// every link in the repository, and every page and section that code, shipped files or other tests name.
package manual
