package clusterview

import "math"

const (
	graphMembersMax = 9
	graphRadius     = 105
	labelRunesMax   = 12
)

// Graph places the members on a circle around the origin.
type Graph struct {
	Nodes []Node
	Edges []Edge
}

// Node is a member's position and label.
type Node struct {
	*Member
	Label        string
	X, Y, LabelY int
}

// Edge is the link between two members.
type Edge struct {
	From, To Node
	State    LinkState
}

// Graph returns a diagram of the links between the members. It returns nil if there is only one member, or if there are
// too many for a readable diagram.
func (v *View) Graph() *Graph {
	n := len(v.Members)
	if n < 2 || n > graphMembersMax {
		return nil
	}
	g := &Graph{}
	for i := range v.Members {
		sin, cos := math.Sincos(2 * math.Pi * float64(i) / float64(n))
		node := Node{Member: &v.Members[i], Label: v.Members[i].Name, X: int(graphRadius * sin), Y: int(-graphRadius * cos)}
		// Keep both ends, because names often differ only at the end.
		if name := []rune(node.Name); len(name) > labelRunesMax {
			node.Label = string(name[:labelRunesMax/2]) + "…" + string(name[len(name)-labelRunesMax/2+1:])
		}
		node.LabelY = node.Y + 38
		if node.Y < 0 {
			node.LabelY = node.Y - 38
		}
		for _, other := range g.Nodes {
			g.Edges = append(g.Edges, Edge{other, node, v.between(other.Member, node.Member)})
		}
		g.Nodes = append(g.Nodes, node)
	}
	return g
}
