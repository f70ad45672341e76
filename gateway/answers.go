package gateway

import "troupe/storeactor"

// AnswerMemory returns the memory pool for storeactor.Client.AnswerWithin.
func (s *Server) AnswerMemory() storeactor.Budget { return s.admission.Account() }
