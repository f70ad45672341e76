// Package meter reads CPU time and memory of processes, computes percentiles, and waits for an idle machine.
package meter
