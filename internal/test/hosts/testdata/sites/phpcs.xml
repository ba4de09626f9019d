<?xml version="1.0"?>
<!-- For site.php and the file in examples/php, which holds its exception too, so that there is one file to copy. -->
<ruleset name="sites">
  <rule ref="PSR12">
    <exclude name="PSR1.Classes.ClassDeclaration.MultipleClasses"/>
  </rule>
  <rule ref="Generic.Files.LineLength">
    <properties>
      <property name="lineLimit" value="140"/>
    </properties>
  </rule>
  <rule ref="Generic.PHP.Syntax"/>
</ruleset>
