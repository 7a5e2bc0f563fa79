<?xml version="1.0" encoding="utf-8"?>
<zone target="ACCEPT">
  <short>swarmnet</short>
  <description>Packets of swarm containers to the outside and to this node. Without this zone, firewalld refuses them if the network interface is not in the default zone.</description>
  <interface name="swg+"/>
  <interface name="swn-host"/>
</zone>
