// Package serving tells RPC handlers whether this member can serve clients, and lets them wait until it can. The member
// actor makes that decision, and publishes it in a State.
package serving
