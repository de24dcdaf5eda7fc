<network>
  <name>default</name>
  <forward mode="nat"/>
  <ip address="192.168.122.1" prefix="24">
    <dhcp>
      <range start="192.168.122.2" end="192.168.122.254"/>
    </dhcp>
  </ip>
</network>
