package injected

// unseen are mistakes that break no guarantee, so that no client sees them. The campaigns race and soak must find them.
var unseen = []Mistake{
	{
		Name: "data-race", file: "gateway/internal/api/kv.go",
		right: "err = s.cfg.Linearize(ctx)",
		wrong: "reads := 0; go func() { reads++ }(); reads++; err = s.cfg.Linearize(ctx)",
	},
	{
		Name: "leaked-timer", file: "gateway/internal/api/kv.go",
		right: "err = s.cfg.Linearize(ctx)",
		wrong: "ctx, _ := context.WithTimeout(context.WithValue(context.WithoutCancel(ctx), 0, new([65536]byte)), 1<<50); " +
			"err = s.cfg.Linearize(ctx)",
	},
}
