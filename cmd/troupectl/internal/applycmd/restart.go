package applycmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"troupe/cmd/troupectl/internal/planner"
)

// change installs the step's package and settings, if it has any, and restarts the member. It returns the systemd
// invocation ID from before the restart, by which awaitReady tells the new process from the old.
func (t task) change(ctx context.Context) (invocation string, err error) {
	if t.Version != "" {
		err = t.install(ctx)
	}
	if err == nil {
		err = t.shareBackup(ctx)
	}
	if err != nil {
		return "", err
	}
	var config []byte
	if len(t.Changes) > 0 {
		config = t.config()
	}
	invocation, err = t.write(ctx, "change", config)
	return strings.TrimSpace(invocation), err
}

func (t task) reconfigure(ctx context.Context) error {
	_, err := t.change(ctx)
	return err
}

func (t task) reload(ctx context.Context) error {
	_, err := t.write(ctx, "reload", t.config())
	return err
}

// restart installs the step's package and settings, if any, restarts the member, and waits until the member is ready.
// If the member does not become ready, restart returns an error that ends the run. Before that, it puts the previous
// settings back if they have changed. It does not reinstall the previous package.
func (t task) restart(ctx context.Context) error {
	before, err := t.change(ctx)
	if err != nil {
		return err
	}
	failure := t.awaitReady(ctx, troupeService, before, t.on.Want.Settings)
	if failure == nil {
		return t.host.do(ctx, "unmark", markPrevious)
	}
	failure = t.host.withLog(ctx, failure)
	out, err := t.host.call(ctx, nil, "revert")
	if err != nil {
		return errors.Join(failure, err)
	}
	advice := "No further member was changed."
	if before, reverted := strings.CutPrefix(out, "reverted"); reverted {
		state := "is ready again"
		if t.awaitReady(ctx, troupeService, strings.TrimSpace(before), t.on.Config.Settings) != nil {
			state = "is still not ready"
		}
		advice = fmt.Sprintf("%s has its previous settings, and %s. %s Correct %s, and run apply again.", t.Name, state,
			advice, t.settingsFiles(t.Name))
	}
	if t.Version != "" {
		advice += " To go back, give --package the file of " + t.From + "."
	}
	return fmt.Errorf("%w\n%s", failure, advice)
}

// awaitReady waits until the member is ready in a process whose systemd invocation ID differs from before. It fails if
// the service stops, or after --timeout.
func (t task) awaitReady(ctx context.Context, s service, before string, settings planner.Settings) error {
	t.begin("waiting for " + t.Name + " to be ready")
	for deadline := time.Now().Add(t.timeout); time.Now().Before(deadline); {
		out, err := t.host.call(ctx, nil, s.unit)
		if err != nil {
			return err
		}
		switch u := parseUnit(out); {
		case u["InvocationID"] == before && u["SubState"] == "auto-restart": // the old process's failure; keep waiting
		case u.state() == planner.Stopped:
			return errors.New("it has stopped after its restart")
		case u.state() == planner.Active && u["InvocationID"] != before &&
			t.cluster.ready(ctx, t.facts.endpoints[t.Address], s, settings):
			return nil
		}
		if err := pause(ctx, pollInterval); err != nil {
			return err
		}
	}
	return fmt.Errorf("it was not ready within %v of its restart; if it needs longer, raise --timeout", t.timeout)
}
