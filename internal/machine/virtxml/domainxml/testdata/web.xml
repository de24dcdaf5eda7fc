<domain type='kvm' id='7'>
  <name>vm-1s</name>
  <uuid>0cc175b9-c0f1-46a8-81c3-99e269772661</uuid>
  <metadata>
    <libosinfo:libosinfo xmlns:libosinfo="http://libosinfo.org/xmlns/libvirt/domain/1.0">
      <libosinfo:os id="http://debian.org/debian/12"/>
    </libosinfo:libosinfo>
    <ft:pair xmlns:ft="https://ftagent.org/xmlns/pair/1" name="vm-1" role="secondary" mechanism="replicated" separation="pod" pinned="true"/>
  </metadata>
  <maxMemory slots='16' unit='KiB'>16777216</maxMemory>
  <memory unit='KiB'>6291457</memory>
  <currentMemory unit='KiB'>4194304</currentMemory>
  <memoryBacking>
    <hugepages>
      <page size='2048' unit='KiB'/>
    </hugepages>
  </memoryBacking>
  <vcpu placement='static' current='3'>8</vcpu>
  <os><type arch='x86_64' machine='pc-q35-7.2'>hvm</type><boot dev='hd'/></os>
  <cpu mode='host-model'><numa><cell id='0' cpus='0-7' memory='6291457' unit='KiB'/></numa></cpu>
  <devices>
    <emulator>/usr/bin/qemu-system-x86_64</emulator>
    <disk type='file' device='disk'>
      <driver name='qemu' type='qcow2' cache='none'/>
      <source file='/var/lib/libvirt/images/vm-1s.qcow2' index='3'/>
      <backingStore type='file'>
        <format type='qcow2'/>
        <source file='/srv/templates/debian.qcow2'/>
        <backingStore/>
      </backingStore>
      <target dev='vda' bus='virtio'/>
    </disk>
    <disk type='file' device='disk'>
      <driver name='qemu' type='raw'/>
      <source file='/srv/shared/vm-1s-data.img'/>
      <target dev='vdb' bus='virtio'/>
    </disk>
    <disk type='network' device='disk'>
      <driver name='qemu' type='raw'/>
      <source protocol='rbd' name='libvirt/vm-1s'><host name='ceph-1' port='6789'/></source>
      <target dev='vdc' bus='virtio'/>
    </disk>
    <disk type='volume' device='disk'>
      <driver name='qemu' type='raw'/>
      <source pool='nfs' volume='logs'/>
      <target dev='vdd' bus='virtio'/>
    </disk>
    <disk type='block' device='lun'>
      <driver name='qemu' type='raw'/>
      <source dev='/dev/vg0/vm-1s'/>
      <target dev='sda' bus='scsi'/>
    </disk>
    <disk type='file' device='disk'>
      <driver name='qemu' type='raw'/>
      <source file='/var/lib/libvirt/images/quorum.img'/>
      <target dev='sdb' bus='scsi'/>
      <shareable/>
    </disk>
    <disk type='file' device='disk'>
      <source file='/var/lib/libvirt/images/seed.img'/>
      <target dev='sdc' bus='scsi'/>
      <readonly/>
    </disk>
    <disk type='file' device='cdrom'>
      <source file='/var/lib/libvirt/images/debian.iso'/>
      <target dev='sdd' bus='sata'/>
      <readonly/>
    </disk>
    <disk type='file' device='cdrom'>
      <target dev='sde' bus='sata'/>
    </disk>
    <disk type='file' device='floppy'>
      <source file='/var/lib/libvirt/images/f.img'/>
      <target dev='fda' bus='fdc'/>
    </disk>
    <interface type='bridge'>
      <mac address='52:54:00:00:00:01'/>
      <source bridge='br0'/>
      <bandwidth>
        <inbound average='12500' peak='25000' burst='1024'/>
        <outbound average='25000'/>
      </bandwidth>
      <model type='virtio'/>
    </interface>
    <interface type='network'>
      <source network='default' portid='c1ba5e5f-0000-4000-8000-000000000000' bridge='virbr0'/>
      <bandwidth>
        <inbound average='12501' floor='100'/>
      </bandwidth>
      <model type='virtio'/>
    </interface>
    <interface type='user'>
      <model type='virtio'/>
    </interface>
  </devices>
</domain>
