package gateway

import "troupe/storeactor"

// ResponseMemory returns the memory pool for storeactor.Client.LimitResponses.
func (s *Server) ResponseMemory() storeactor.Budget { return s.admission.Account() }
