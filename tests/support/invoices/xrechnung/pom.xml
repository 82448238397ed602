<!-- KoSIT's rules of XRechnung, compiled, for tests/system/features/invoices/test_xrechnung.py. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>veltrix</groupId><artifactId>xrechnung</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>com.helger.phive.rules</groupId><artifactId>phive-rules-xrechnung</artifactId><version>4.2.3</version>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
  </dependencies>
</project>
