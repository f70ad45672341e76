package harness

import (
	"slices"
	"strings"
	"testing"
)

// findingDropped is the line that takes an earlier report back. It names that report's kind.
const findingDropped = `"msg":"dropped a finding about earlier files"`

// DamageReports returns the log lines in which any process of this server has called something damaged.
func (s *Server) DamageReports() []string {
	reports := slices.Clone(s.earlierDamage)
	if s.log == nil {
		return reports
	}
	for _, line := range s.log.Lines() {
		said, _, _ := strings.Cut(line, `,"stack":`) // a stack names files such as damage.go
		if strings.Contains(said, "damage") && !strings.Contains(said, findingDropped) {
			reports = append(reports, line)
		}
	}
	return reports
}

// ForbidDamageReports fails the test at its end if the server has reported damage. A test that leaves the files sound
// needs it to see a false alarm from which the member has recovered.
func (s *Server) ForbidDamageReports(t testing.TB) {
	t.Cleanup(func() {
		reports := s.DamageReports()
		if len(reports) > 0 {
			t.Errorf("%s on %s has reported damage to sound files:\n%s", s.Kind, s.URL, strings.Join(reports, "\n"))
		}
	})
}
