// Package runner runs scenarios: it starts servers and clusters, loads and probes them, and renders the results.
package runner
