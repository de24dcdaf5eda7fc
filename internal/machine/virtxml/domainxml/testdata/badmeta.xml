<domain type='kvm'>
  <name>odd</name>
  <uuid>4a8a08f0-9d37-4737-9564-9038408b5f33</uuid>
  <metadata>
    <pair xmlns="https://ftagent.org/xmlns/pair/1" role="tertiary" mechanism="magic" color="red"/>
  </metadata>
  <memory unit='MB'>1000</memory>
  <vcpu placement='static'>1</vcpu>
  <devices>
    <disk type='nvme' device='disk'>
      <source type='pci' managed='yes' namespace='1'><address domain='0x0000' bus='0x01' slot='0x00' function='0x0'/></source>
      <target dev='vda' bus='virtio'/>
    </disk>
    <disk type='vhostuser' device='disk'>
      <source type='unix' path='/tmp/vhost.sock'/>
      <target dev='vdb' bus='virtio'/>
    </disk>
  </devices>
</domain>
