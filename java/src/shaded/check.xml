<?xml version="1.0" encoding="UTF-8"?>
<!--
  Fails if the shaded jar refers to a class that it lacks. The JVM would report that only when the code first runs,
  which may be while the client handles an error.
-->
<project default="check">
  <target name="check">
    <!-- The output goes to a file, because Ant truncates filtered output if the filters lag behind the program. -->
    <exec executable="${java.home}/bin/jdeps" failonerror="true" output="${jar}.missing" logError="true">
      <arg line="-J-XX:TieredStopAtLevel=1 --multi-release 25 --missing-deps"/>
      <arg file="${jar}"/>
    </exec>
    <loadfile property="missing" srcfile="${jar}.missing">
      <filterchain>
        <!-- Each indented line has the form "CLASS -> MISSING-CLASS". -->
        <linecontainsregexp regexp="^ +\S+ +-> "/>
        <!-- The JVM ignores missing annotations. -->
        <linecontainsregexp negate="true" regexp="-> \S+\.annotations?\."/>
        <!-- The JDK's own classes depend on the JDK that runs this check. -->
        <linecontainsregexp negate="true" regexp="-> (javax?|jdk|sun)\."/>
        <!-- The optional dependencies of the adapters. -->
        <linecontainsregexp negate="true" regexp="-> (net\.javacrumbs\.shedlock|org\.springframework)\."/>
        <linecontainsregexp negate="true" regexp="\.(JpaFence|HibernateFence|StoredEntities|EntityState)\S* +-> (jakarta\.persistence|org\.hibernate)\."/>
        <!-- Netty's optional loggers, codecs and TLS providers. It requires no other library. -->
        <linecontainsregexp negate="true" regexp="\.io\.netty\.\S+ +-> (?!io\.github\.semanode\.)"/>
        <linecontainsregexp negate="true" regexp="-> \S+\.io\.netty\.(internal\.tcnative|pkitesting)\."/>
      </filterchain>
    </loadfile>
    <delete file="${jar}.missing" quiet="true"/>
    <fail if="missing" message="the shaded jar lacks these classes: include their libraries in pom.xml${line.separator}${missing}"/>
  </target>
</project>
