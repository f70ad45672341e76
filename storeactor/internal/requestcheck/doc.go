// Package requestcheck checks that a request is well-formed before it is proposed. The checks are pure functions of the
// request. They are not repeated when the entry is applied, because a member must not reject an entry that another
// member executes.
package requestcheck
