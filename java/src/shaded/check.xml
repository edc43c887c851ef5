<?xml version="1.0" encoding="UTF-8"?>
<!--
  Fails if the shaded jar refers to a class that it lacks. The JVM would report that only when the code first runs,
  which may be while the client handles an error.
-->
<project default="check">
  <target name="check">
    <exec executable="${java.home}/bin/jdeps" failonerror="true">
      <arg line="-J-XX:TieredStopAtLevel=1 --multi-release 17 --missing-deps"/>
      <arg file="${jar}"/>
      <redirector outputproperty="missing" logError="true">
        <outputfilterchain>
          <!-- Each indented line has the form "CLASS -> MISSING-CLASS". -->
          <linecontainsregexp regexp="^ +\S+ +-> "/>
          <!-- The JVM ignores missing annotations. -->
          <linecontainsregexp negate="true" regexp="-> \S+\.annotations?\."/>
          <!-- The JDK's own classes depend on the JDK that runs this check. -->
          <linecontainsregexp negate="true" regexp="-> (javax?|jdk|sun)\."/>
          <!-- The optional dependencies of the adapters. -->
          <linecontainsregexp negate="true" regexp="-> (net\.javacrumbs\.shedlock|org\.springframework)\."/>
          <linecontainsregexp negate="true" regexp="\.(Jpa|Hibernate)Fence\S* +-> (jakarta\.persistence|org\.hibernate)\."/>
          <!-- Netty's optional loggers, codecs and TLS providers. It requires no other library. -->
          <linecontainsregexp negate="true" regexp="\.io\.netty\.\S+ +-> (?!io\.github\.semanode\.)"/>
          <linecontainsregexp negate="true" regexp="-> \S+\.io\.netty\.(internal\.tcnative|pkitesting)\."/>
        </outputfilterchain>
      </redirector>
    </exec>
    <fail message="the shaded jar lacks these classes: include their libraries in pom.xml${line.separator}${missing}">
      <condition>
        <length string="${missing}" trim="true" when="greater" length="0"/>
      </condition>
    </fail>
  </target>
</project>
