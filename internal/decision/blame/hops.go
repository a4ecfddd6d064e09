package blame

import (
	"slices"
	"strings"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Owner is the provider that runs the server of one Received field.
type Owner struct {
	Provider int  // an index into the path's providers, or Nobody
	IsGuess  bool // it is inferred from the server's place between the sender and the receiver
}

// Nobody is the Owner.Provider of a server that belongs to no provider of the route.
const Nobody = -1

// FindOwners returns the provider that runs each server in a mail's Received fields, oldest first, or nil if the path
// has no such route. If a server's name fits two providers, it takes the first that the mail has not left yet.
func FindOwners(path *roster.Path, route string, hops []probes.Hop) []Owner {
	way, ok := path.Route(route)
	if !ok {
		return nil
	}
	ahead := slices.DeleteFunc(slices.Clone(way.Crosses), path.OfKind(roster.DNS).Has)
	providers := ahead

	owners := make([]Owner, len(hops))
	for i, h := range hops {
		owners[i].Provider = Nobody
		if k := slices.IndexFunc(ahead, path.Owners(h.By).Has); k >= 0 {
			ahead = ahead[k:]
			owners[i].Provider = ahead[0]
		}
	}

	if hasGateway := len(providers) == 3; hasGateway && !slices.Contains(owners, Owner{Provider: providers[1]}) {
		guessGateway(owners, hops, providers)
	}
	return owners
}

// guessGateway assigns the unknown servers between the sender's and the receiver's to the gateway. providers has the
// sender, the gateway and the receiver.
func guessGateway(owners []Owner, hops []probes.Hop, providers []int) {
	var unknown []int
	hasLeftSender := false
	for i, o := range owners {
		switch {
		case o.Provider == providers[0]:
			hasLeftSender = true
			unknown = nil
		case o.Provider == providers[2]:
			for _, k := range unknown {
				owners[k] = Owner{Provider: providers[1], IsGuess: true}
			}
			return
		case hasLeftSender && strings.Contains(hops[i].By, "."):
			unknown = append(unknown, i)
		}
	}
}
