package top

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/term"

	"troupe/actors"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/memberlist"
)

const (
	// redrawInterval also sets how soon a resize is noticed.
	redrawInterval = 100 * time.Millisecond
	// listInterval is long because, with a password, each listing is a login.
	listInterval = 30 * time.Second
	// overdue is how long after the interval a member's data is still shown.
	overdue = 3 * time.Second
)

// live redraws until the user quits. Each member has at most one request in flight, and none delays another.
func (v *viewer) live(ctx context.Context, out *os.File, f frame, known []memberlist.Member) error {
	ctx, quit := signal.NotifyContext(ctx, syscall.SIGHUP, syscall.SIGQUIT)
	defer quit()
	keys := make(chan string)
	if in, ok := v.env.In.(*os.File); ok && cli.IsTerminal(in) { // otherwise only signals end the program
		fd := int(in.Fd())
		before, err := term.MakeRaw(fd)
		if err != nil {
			return err
		}
		defer func() { _ = term.Restore(fd, before) }()
		go func() {
			defer quit()
			readKeys(ctx, in, keys)
		}()
	}
	fmt.Fprint(out, enterScreen) // draw reports a broken terminal
	defer fmt.Fprint(out, leaveScreen)
	s := screen{out: out}
	results, lists, inFlight := make(chan member), make(chan []memberlist.Member), map[string]bool{}
	go v.refreshMembers(ctx, known, lists)
	for redraw := time.Tick(redrawInterval); ; {
		select {
		case <-ctx.Done():
			return nil
		case key := <-keys:
			f.press(key)
		case members := <-lists:
			f.Warning = ""
			f.setMembers(members)
		case m := <-results:
			delete(inFlight, m.key())
			if i := f.index(m); i >= 0 {
				f.Members[i] = m
			}
		case now := <-redraw:
			for i, m := range f.Members {
				switch age := now.Sub(m.fetched); {
				case !inFlight[m.key()] && age >= v.interval:
					inFlight[m.key()] = true
					go func() { send(ctx, results, v.fetch(ctx, m)) }()
				case m.State == stateUp && age > v.interval+overdue:
					f.Members[i] = m.blank(stateUnreachable, "no answer since "+m.fetched.Format(time.TimeOnly))
				}
			}
			f.rank()
			title := fmt.Sprintf("troupectl top  %s  %s", now.Format(time.TimeOnly), f.legend())
			if err := s.draw(title, &f); err != nil {
				return err
			}
		}
	}
}

// refreshMembers follows membership changes, also after the members in --endpoints have left.
func (v *viewer) refreshMembers(ctx context.Context, known []memberlist.Member, lists chan<- []memberlist.Member) {
	for actors.Pause(ctx, listInterval) == nil {
		members, err := memberlist.Find(ctx, v.env, v.env.Endpoints())
		for i := 0; err != nil && i < len(known); i++ {
			members, err = memberlist.Find(ctx, v.env, known[i].Endpoints)
		}
		if err == nil {
			for _, m := range known {
				m.KeepGiven(members)
			}
			known = members
			send(ctx, lists, members)
		}
	}
}

func send[T string | member | []memberlist.Member](ctx context.Context, to chan<- T, value T) {
	select {
	case to <- value:
	case <-ctx.Done():
	}
}
