<!-- The menu of the API reference. Everything else keeps Doxygen's default layout. -->
<doxygenlayout version="1.0">
  <navindex>
    <tab type="user" url="../index.html" title="Documentation"/>
    <tab type="mainpage" title="API overview"/>
    <tab type="namespacelist" title="Namespaces"/>
    <tab type="classlist" title="Classes"/>
    <tab type="concepts" title="Concepts"/>
    <tab type="classmembers" title="Member index"/>
  </navindex>
</doxygenlayout>
