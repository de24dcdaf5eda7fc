<domain type="kvm">
  <name>web</name>
  <uuid>0cc175b9-c0f1-46a8-81c3-99e269772662</uuid>
  <metadata><libosinfo:libosinfo xmlns:libosinfo="http://libosinfo.org/xmlns/libvirt/domain/1.0">
      <libosinfo:os id="http://debian.org/debian/12"/>
    </libosinfo:libosinfo><pair xmlns="https://ftagent.org/xmlns/pair/1" name="web" role="secondary" mechanism="colo" generation="2" state="unknown"><peer host="h2" address="10.0.0.2"></peer><net netdev="hostnet0" bridge="br0"></net><disk top="colo-disk0" local="parent0"></disk></pair></metadata>
  <memory unit="KiB">2097152</memory>
  <currentMemory unit="KiB">2097152</currentMemory>
  <vcpu placement="static">2</vcpu>
  <os>
    <type arch="x86_64" machine="pc-q35-7.2">hvm</type>
    <boot dev="hd"></boot>
  </os>
  <features>
    <acpi></acpi>
    <apic></apic>
  </features>
  <cpu mode="host-model" check="partial"></cpu>
  <clock offset="utc">
    <timer name="rtc" tickpolicy="catchup"></timer>
    <timer name="hpet" present="no"></timer>
  </clock>
  <on_poweroff>destroy</on_poweroff>
  <on_reboot>restart</on_reboot>
  <on_crash>destroy</on_crash>
  <devices>
    <emulator>/usr/bin/qemu-system-x86_64</emulator>
    <disk type="file" device="cdrom">
      <driver name="qemu" type="raw"></driver>
      <target dev="sda" bus="sata"></target>
      <readonly></readonly>
    </disk>
    <controller ports="15" type="usb" index="0" model="qemu-xhci"></controller>
    <interface type="bridge">
      <mac address="52:54:00:12:34:56"></mac>
      <source bridge="br-colo"></source>
      <model type="virtio"></model>
      <driver name="qemu"></driver>
    </interface>
    <serial type="pty">
      <target type="isa-serial" port="0"></target>
    </serial>
    <channel type="unix">
      <target type="virtio" name="org.qemu.guest_agent.0"></target>
    </channel>
    <input type="tablet" bus="usb"></input>
    <graphics type="vnc" port="-1" autoport="yes"></graphics>
    <memballoon model="none"></memballoon>
    <rng model="virtio">
      <backend model="random">/dev/urandom</backend>
    </rng>
  </devices>
  <commandline xmlns="http://libvirt.org/schemas/domain/qemu/1.0">
    <arg value="-global"></arg>
    <arg value="isa-debugcon.iobase=0x402"></arg>
    <arg value="-blockdev"></arg>
    <arg value="{&#34;driver&#34;:&#34;qcow2&#34;,&#34;node-name&#34;:&#34;parent0&#34;,&#34;file&#34;:{&#34;driver&#34;:&#34;file&#34;,&#34;filename&#34;:&#34;/var/lib/libvirt/images/web.qcow2&#34;}}"></arg>
    <arg value="-drive"></arg>
    <arg value="if=none,node-name=childs0,top-id=colo-disk0,driver=replication,mode=secondary,file.driver=qcow2,file.file.filename=/var/lib/libvirt/images/web.qcow2.active,file.backing.driver=qcow2,file.backing.file.filename=/var/lib/libvirt/images/web.qcow2.hidden,file.backing.backing=parent0"></arg>
    <arg value="-drive"></arg>
    <arg value="if=none,node-name=colo-disk0,driver=quorum,read-pattern=fifo,vote-threshold=1,children.0=childs0"></arg>
    <arg value="-device"></arg>
    <arg value="virtio-blk-pci,drive=colo-disk0,id=vd0,bus=pcie.0,addr=0x1e,bootindex=1"></arg>
    <arg value="-chardev"></arg>
    <arg value="socket,id=red0,host=10.0.0.2,port=9001,server=on,wait=off,nodelay=on"></arg>
    <arg value="-chardev"></arg>
    <arg value="socket,id=red1,host=10.0.0.2,port=9002,server=on,wait=off,nodelay=on"></arg>
    <arg value="-object"></arg>
    <arg value="filter-redirector,id=f1,netdev=hostnet0,queue=tx,indev=red0,vnet_hdr_support=on"></arg>
    <arg value="-object"></arg>
    <arg value="filter-redirector,id=f2,netdev=hostnet0,queue=rx,outdev=red1,vnet_hdr_support=on"></arg>
    <arg value="-object"></arg>
    <arg value="filter-rewriter,id=rew0,netdev=hostnet0,queue=all,vnet_hdr_support=on"></arg>
    <arg value="-incoming"></arg>
    <arg value="defer"></arg>
  </commandline>
</domain>
