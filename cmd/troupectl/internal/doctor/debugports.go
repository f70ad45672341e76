package doctor

import (
	"context"
	"slices"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/load"
	"troupe/cmd/troupectl/internal/memberlist"
)

// debugPort is one of --debug-endpoints. It has either the ID of the member that responds there, or the error from
// asking for that ID.
type debugPort struct {
	endpoint, memberID string
	err                error
}

type debugPorts []debugPort

func identifyDebugPorts(ctx context.Context, e *cli.Env, endpoints []string) debugPorts {
	ports := make(debugPorts, len(endpoints))
	cli.Each(endpoints, func(i int, endpoint string) {
		id, err := memberlist.DebugID(ctx, e, endpoint)
		ports[i] = debugPort{endpoint, id, err}
	})
	return ports
}

// endpointOf returns the one of --debug-endpoints at which m responds. If there is none, it returns the client endpoint
// of m.
func (ports debugPorts) endpointOf(m *member) string {
	i := slices.IndexFunc(ports, func(port debugPort) bool { return port.err == nil && port.memberID == m.ID })
	if i < 0 {
		return m.endpoint
	}
	return ports[i].endpoint
}

func (p *probe) readLoad(ctx context.Context, debug debugPorts) {
	var err error
	if p.load, err = load.Fetch(ctx, p.env, debug.endpointOf(p.member)); err == nil {
		return
	}
	p.loadError = memberlist.Reason(err)
	for _, port := range debug {
		if port.err != nil { // the failed port may be this member's debug port
			p.loadError += "; " + memberlist.Reason(port.err)
		}
	}
}
