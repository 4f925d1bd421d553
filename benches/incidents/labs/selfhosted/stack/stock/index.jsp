<%@ page import="java.sql.*, java.util.*, javax.naming.InitialContext, javax.sql.DataSource" session="false" %>
<%! static final List<byte[]> cache = new LinkedList<>(); %>
<%
  // An export fills a cache that nothing empties. It leaves less memory than a page needs.
  if (request.getParameter("export") != null) {
    try {
      while (true) cache.add(new byte[65536]);
    } finally {
      for (int n = 0; n < 40; n++) cache.remove(0);
    }
  }
  byte[] sheet = new byte[6 << 20];
  if (System.getenv("SHELVES").equals("memory")) {
    out.println("shelf 1");
    return;
  }
  DataSource pool = (DataSource) new InitialContext().lookup("java:comp/env/jdbc/stock");
  try (Connection connection = pool.getConnection();
       ResultSet rows = connection.createStatement().executeQuery("select 'shelf ' || generate_series(1, 20)")) {
    while (rows.next()) out.println(rows.getString(1));
  }
%>
