// Package learners tests the learner modes on real processes: learners by default, automatic promotion, standbys and
// read-only learners.
package learners
