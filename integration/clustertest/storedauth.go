package clustertest

// ActAsRoot takes the place of EnableAuth for members whose data has authentication enabled already, with RootPassword.
// Call it before Start.
func (c *Cluster) ActAsRoot() { c.loginVoter.Store(&c.Members[0].API) }
