package status

import (
	"slices"

	"ftagent/internal/ft"
)

// replicaImages returns the images of all replicas in the guest's status, as their hosts have reported them.
func (c *statusBuilder) replicaImages() (all []ft.ReplicaImage) {
	hosts := []ft.HostID{c.guestStatus.Replica}
	for _, replica := range c.guestStatus.Replicas {
		if !slices.Contains(hosts, replica.Host) {
			hosts = append(hosts, replica.Host)
		}
	}
	for _, host := range hosts {
		for instance := range c.assessment.Instances() {
			if instance.Host.Host != host || !instance.Guest.IsReplica() {
				continue
			}
			for _, image := range instance.Guest.Images {
				all = append(all, ft.NewReplicaImage(host, image, c.domain.Guest.ImageOf(image.Disk)))
			}
		}
	}
	return all
}
