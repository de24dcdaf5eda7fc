package metadata

import "ftagent/internal/ft"

// setXML is the element of the pair metadata that lists the replicas of a guest that has, or has had, more than one
// (ft.Replication.Set). It is valid only while Of matches the current role and generation (see roleAndGeneration).
type setXML struct {
	Of       string       `xml:"of,attr"`
	Replicas []replicaXML `xml:"replica"`
}

type replicaXML struct {
	Generation int `xml:"generation,attr"`
	peerXML
	portsXML
	Outdated   bool `xml:"outdated,attr,omitempty"`
	Uncompared bool `xml:"uncompared,attr,omitempty"`
}

// setOf returns the <set> element for pair metadata, or nil if the metadata has no list of replicas.
func setOf(p ft.PairMetadata) *setXML {
	if p.Replication == nil || p.Replication.Set == nil {
		return nil
	}
	x := &setXML{Of: roleAndGeneration(p)}
	for _, r := range p.Replication.Set {
		x.Replicas = append(x.Replicas, replicaXML{r.Generation, peerXML(r.Peer), portsOf(r.Ports), r.Outdated, r.Uncompared})
	}
	return x
}

func (x setXML) replicas() (all ft.Replicas, err error) {
	for _, r := range x.Replicas {
		ports, err := r.ports()
		if err == nil {
			err = ft.CheckName(string(r.Host))
		}
		if err != nil {
			return nil, err
		}
		all = append(all, ft.Replica{Generation: r.Generation, Peer: ft.Peer(r.peerXML), Ports: ports, Outdated: r.Outdated, Uncompared: r.Uncompared})
	}
	return all, nil
}
