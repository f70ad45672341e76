// Package placement tests where the leader is, and where writes go, with cut links and --leader-priority.
package placement
