// Package serving is what handlers read and wait on to learn whether this member serves clients. The member actor
// decides that, and publishes it here.
package serving
