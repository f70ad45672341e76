// Package requestcheck checks the form of requests before they are proposed. The checks are pure and see only the
// request. Apply does not repeat them, because it may refuse nothing that another member executes.
package requestcheck
