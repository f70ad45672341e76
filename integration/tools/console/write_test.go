//go:build slow

package console

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// confirmation returns what the button of a review sends.
func (a httpResult) confirmation() string {
	a.t.Helper()
	a.is(http.StatusOK, `name="confirmed"`)
	return "confirmed=" + regexp.MustCompile(`name="confirmed" value="(.*?)"`).FindStringSubmatch(a.body)[1]
}

func TestWrite_IsWhatWasReviewed(t *testing.T) {
	_, s, u := startSingle(t, "--write")
	created := u.post("change?do=create", "typed=k&value=a%0D%0Ab").confirmation()
	u.post("change?do=create", created+"&typed=other&value=unseen").is(http.StatusNoContent)
	s.holds("k", "a\nb", 0)

	edit := fmt.Sprint("change?do=edit&key=k&seen=", s.put("k", "a\r\nb\nc\r"))
	edited := u.post(edit, "value=a%0AB%0Ac%0A").confirmation()
	u.post(edit, edited+"*").is(http.StatusBadRequest)
	u.post(fmt.Sprint("change?do=edit&key=other&seen=", s.put("other", "")), edited).is(http.StatusBadRequest)
	u.post(edit, edited+"&value=unseen").is(http.StatusNoContent)
	s.holds("k", "a\r\nB\nc\r", 0)
}

func TestReview_WarnsOfBrokenJSON(t *testing.T) {
	_, s, u := startSingle(t, "--write")
	edit := fmt.Sprint("change?do=edit&key=k&seen=", s.put("k", "[1,\n2]"))
	u.post(edit, "value=[1%0A2]").is(http.StatusOK, "no longer JSON (line 2")
	u.post(edit, "value=").is(http.StatusOK, "no longer JSON")
	u.post(edit, "value=[3]").is(http.StatusOK, "!JSON")
	u.post(fmt.Sprint("change?do=edit&key=k&seen=", s.put("k", "12")), "value=12s").is(http.StatusOK, "!JSON")

	text := s.put("k", "text")
	s.put("k", "{}")
	u.get(fmt.Sprint("change?do=put-back&key=k&rev=", text)).is(http.StatusOK, "no longer JSON")
	u.get("change?do=delete&key=k").is(http.StatusOK, "!JSON")
}

func TestWrite_SentTwiceComparesTheValues(t *testing.T) {
	_, s, u := startSingle(t, "--write")
	first := s.put("k", "first")
	for _, do := range []string{"edit", fmt.Sprint("put-back&rev=", first), "delete", "create"} {
		form := fmt.Sprintf("change?do=%s&key=k&seen=%d", do, s.read("k").GetModRevision())
		u.post(form, "typed=k&value=new&confirmed=1").is(http.StatusNoContent)
		u.post(form, "typed=k&value=new&confirmed=1").is(http.StatusConflict, "has made this change", "!nothing")
	}
	u.post("change?do=create", "typed=k&value=other&confirmed=1").is(http.StatusConflict, "wrote nothing")
}

func TestWrite_WithoutAResponseIsLogged(t *testing.T) {
	t.Parallel()
	harness.RequireSlowDisk(t)
	server := harness.Start(t, harness.Options{SlowDisk: true})
	edit := fmt.Sprint("change?do=edit&key=k&seen=", store{server.Client(t), t}.put("k", "old"))
	u := startUI(t, "--write", "--endpoints="+server.URL, "--command-timeout=3s")
	server.SetSyncDelay(waitTimeout)
	u.post(edit, "value=new&confirmed=1").is(http.StatusGatewayTimeout, "outcome is unknown")
	server.SetSyncDelay(0)
	must(t, u.process.Process.Signal(os.Interrupt))
	must(t, u.process.Wait())
	must(t, contains(fmt.Sprint(u.process.Stderr), "Outcome unknown: edit k"))
}

func TestReview_ComparesWithTheNewValueAfterAConflict(t *testing.T) {
	_, s, u := startSingle(t, "--write")
	edit := fmt.Sprint("change?do=edit&key=k&seen=", s.put("k", "old"))
	early := u.post(edit, "value=mine").confirmation()
	s.put("k", "rival")
	u.post(edit, early).is(http.StatusConflict, "changed meanwhile")
	late := u.post(edit, "value=mine").is(http.StatusOK, "rival", "has changed since", "!>old<").confirmation()
	s.put("k", "another")
	u.post(edit, late).is(http.StatusConflict, "changed meanwhile")
	u.post(edit, u.post(edit, "value=mine").confirmation()).is(http.StatusNoContent)
	s.holds("k", "mine", 0)
}

func TestWrite_SaysThatAValueIsTooLarge(t *testing.T) {
	_, _, u := startSingle(t, "--write")
	for _, size := range []int{1600 << 10, 3 << 20} { // the member refuses the first, and gRPC the second
		u.post("change?do=create", "typed=k&confirmed=1&value="+strings.Repeat("v", size)).
			is(http.StatusRequestEntityTooLarge, "The value is too large", "!grpc", "!message")
	}
}
