// Package upstream declares what the gateway needs of the actors behind it. Package gateway exports these types under
// the same names, so they must stay compatible.
package upstream
